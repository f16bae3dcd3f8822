import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createRequire, registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';
import type { SessionMiddleware } from '@limpet/session';
import { DrillEndpoint } from '@limpet/worker/drill-endpoint';
import { type BaselineNodePlan, planVariable } from './setup.ts';

// The baseline node: a process with express-session behind nginx. It runs the same handler as a Limpet node; only the sessions differ.

interface Libraries {
  readonly 'express-session': (options: object) => SessionMiddleware;
  readonly redis: { createClient(options: object): { connect(): Promise<object> } };
}

const { socket, endpoint, name, redis, libraries } = JSON.parse(process.env[planVariable] ?? '{}') as BaselineNodePlan;
const load = createRequire(libraries) as <K extends keyof Libraries>(library: K) => Libraries[K];

async function openStore(url: string): Promise<object> {
  const client = await load('redis').createClient({ url }).connect();
  // connect-redis can only be imported, and `import` would look for it beside Limpet.
  const [library, parentURL] = ['connect-redis', pathToFileURL(libraries).href];
  const hooks = registerHooks({
    resolve: (specifier, context, next) => next(specifier, specifier === library ? { ...context, parentURL } : context),
  });
  const { RedisStore } = await import(library).finally(() => hooks.deregister());
  return new RedisStore({ client });
}

// The endpoint's name serves as the shared secret, so that each node accepts the others' cookies.
const withSession = load('express-session')({
  secret: endpoint,
  resave: false,
  saveUninitialized: false,
  name: 'JSESSIONID',
  // The id names its node, as in Tomcat, so that nginx can route by it.
  genid: () => `${name}-${randomBytes(16).toString('hex')}`,
  ...(redis !== null && { store: await openStore(redis) }),
});

const front = {
  connection: () => {},
  request: (_req: IncomingMessage, _res: ServerResponse, proceed: () => void) => proceed(),
  upgrade: () => {},
};
const operations = new DrillEndpoint(front, endpoint, name, withSession);
const server = createServer({ keepAliveTimeout: 0 }, (req, res) =>
  operations.request(req, res, () => res.end('limpet compare\n')),
);
// Exit with the parent process, even if that was killed.
process.once('disconnect', () => process.exit());
server.listen(socket, () => process.send?.('listens'));
