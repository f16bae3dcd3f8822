import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { WebSocket } from 'ws';
import { fetchOnce } from '../../support/client.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { type CommandResult, runLimpet } from '../../support/command.ts';

/** Responds with the cookies that it has got, and asks all caches to store that. `/held` waits for `/release`. */
const app = `import { createServer } from 'node:http';
import { WebSocketServer } from ${JSON.stringify(import.meta.resolve('ws'))};
let held = null;
const server = createServer((req, res) => {
  res.writeHead(200, { 'Cache-Control': 'public, max-age=600', 'CDN-Cache-Control': 'max-age=600' });
  if (req.url === '/release') held.end();
  if (req.url === '/held') held = res;
  else res.end(req.url === '/is-holding' ? String(held !== null) : 'cookies: ' + req.headers.cookie);
}).listen(process.env.PORT);
new WebSocketServer({ server }).on('connection', (socket, req) => socket.send('cookies: ' + req.headers.cookie));`;

/** A folder with an app, static files, an error page and an ACME challenge. */
export function makeFolder() {
  const folder = temporaryFolder();
  const files = {
    'app.mjs': app,
    'public/index.html': 'home',
    'public/style.css': 'p { color: red }\n'.repeat(10_000),
    'errors/503.html': 'Back at noon',
    'acme/.well-known/acme-challenge/token': 'proof',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  const limpet = (...words: string[]): Promise<CommandResult> => runLimpet(words, { folder });
  /** Resolves with the owner's link. */
  const close = async (): Promise<string> => {
    const { code, stdout, stderr } = await limpet('maintenance', 'on');
    expect(code, stderr).toBe(0);
    return /^ {2}(\S+)$/m.exec(stdout)?.[1] ?? '';
  };
  return { folder, app: join(folder, 'app.mjs'), record: join(folder, '.limpet/maintenance.json'), limpet, close };
}

/** Resolves with the cookie that the link sets. */
export async function follow(link: string): Promise<string> {
  const { status, headers } = await fetchOnce(link);
  expect([status, headers.location]).toEqual([303, '/']);
  return headers['set-cookie']?.[0]?.split(';')[0] ?? '';
}

export const statusOf = async (url: string, cookie?: string): Promise<number> =>
  (await fetchOnce(url, { headers: cookie === undefined ? {} : { cookie } })).status;

/** Resolves with the first message, or with the error of the handshake. */
export function openSocket(url: string, cookie?: string): Promise<string> {
  const socket = new WebSocket(url, { headers: cookie === undefined ? {} : { cookie } });
  return new Promise<string>((resolve) => {
    socket.once('message', (data) => resolve(String(data))).on('error', ({ message }) => resolve(message));
  }).finally(() => socket.terminate());
}
