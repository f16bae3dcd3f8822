import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Request, Router } from 'express';
import { nodeName, runDir } from './session-location.ts';

/** How long the button, and the command beside it, keep the node down. */
export const downSeconds = 20;
/** How long the page after the button waits for the kill. */
const killWaitMs = 5_000;

const isLoopback = (host = ''): boolean => /^(?:localhost|(?:::ffff:)?127(?:\.\d+){3}|::1|\[::1\])$/.test(host);

interface AdminPort {
  readonly url: string;
  readonly token: string;
}

/** Undefined until the cluster's addresses are known. Null if the cluster listens on more than loopback. */
let admin: AdminPort | null | undefined;

function readAdminPort(folder: string): AdminPort | null | undefined {
  try {
    const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
    const [{ adminUrl }, { host }] = [JSON.parse(read('cluster.json')), JSON.parse(read('options.json'))];
    if (typeof adminUrl !== 'string') return undefined;
    return isLoopback(host) ? { url: adminUrl, token: read('admin-token').trim() } : null;
  } catch {
    return undefined;
  }
}

/** Only a visitor on this machine may kill a node. The Host header and the address show one who comes through another proxy. */
export function mayKill(req: Request): boolean {
  const folder = runDir();
  if (folder === null) return false;
  if (admin === undefined) admin = readAdminPort(folder);
  return admin !== undefined && admin !== null && isLoopback(req.hostname) && isLoopback(req.ip);
}

/** For a visitor who can reach the admin port. It lacks the token, because other accounts of this machine are such visitors too. */
export const dashboardUrl = (req: Request): string | null => (mayKill(req) ? (admin?.url ?? null) : null);

/** The button that kills the visitor's own node, through the admin API. */
export function killRoutes(): Router {
  const routes = Router();
  routes.post('/kill', (req, res, next) => {
    if (!mayKill(req) || !admin) return next();
    const { url, token } = admin;
    // A POST that still ran in the killed worker would get 502.
    res.once('close', () => {
      fetch(`${url}/api/nodes/${nodeName}/kill`, {
        method: 'POST',
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
        body: JSON.stringify({ downMs: downSeconds * 1_000 }),
      }).then(
        async (response) => console.error(`the node was not killed: ${await response.text()}`),
        (error: unknown) => console.error(`the node was not killed: ${error}`),
      );
    });
    res.redirect(303, `/killed/${process.pid}`);
  });
  // If this request reaches the old worker, it dies with it, and the balancer repeats it at the buddy.
  routes.get('/killed/:pid', async (req, res) => {
    if (req.params.pid === String(process.pid)) await sleep(killWaitMs);
    res.redirect(303, '/overview');
  });
  return routes;
}
