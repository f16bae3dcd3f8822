// A site with HTTPS as docs/production.md sets it up, and the peer with the same duties: TLS 1.3, HTTP/2, compression and an access log.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nginxArguments, startServer } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { exchange } from '../cluster.mjs';
import { peerSettings, syncFlags } from '../settings.mjs';
import { startFront } from '../stacks/front.mjs';
import { asSiteServer, cert, key, tlsFlags } from '../stacks/proxies.mjs';
import { ownClone, startLimpet } from '../stacks/setups.mjs';
import { BrowserAgent, siteName } from './browser.mjs';

const service = ['--balancers', '2', '--health-path', '/healthz', ...syncFlags];
const production = ['--preset', 'production', '--compress', ...service];

/** What `--domain` makes of the manual's command, but for `--server-names`, with which clients on loopback do not count as visitors. */
export const siteFlags = [...production, ...tlsFlags, '--http2'];

/** For `startPeer`: nginx as Debian installs it, with `keepalive` and with gzip for scripts too, and a Redis that saves to disk. */
export const sitePeer = { ...peerSettings['nginx+keepalive'], appendOnly: true, isSite: true };

const manualFile = (name) => readFileSync(join(ownClone, 'docs/deploy', name), 'utf8');

/** The manual's file, with HTTP/2, and with this run's ports and certificate. */
function planNginx(port, folder, limpetPort) {
  const servers = manualFile('nginx-tls.conf')
    .replace(/server \{\n {4}listen 80;.*?\n\}\n/s, '')
    .replace('listen 443 ssl', `listen 127.0.0.1:${port} ssl`)
    .replace('127.0.0.1:8080', `127.0.0.1:${limpetPort}`)
    .replace(/\S+fullchain\.pem/, cert)
    .replace(/\S+privkey\.pem/, key);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const main = `${process.getuid() === 0 ? 'user root;' : ''} daemon off; worker_processes 1; pid pid; events {}`;
  writeFileSync(
    join(folder, 'nginx.conf'),
    asSiteServer(`${main} http { access_log off; ${paths.join(' ')} ${servers} }`),
  );
  return nginxArguments('nginx.conf');
}

/** The manual's file, with this run's ports, and a certificate that Caddy does not have to obtain. */
function planCaddy(port, folder, limpetPort) {
  const site = manualFile('Caddyfile')
    .replace('HOST {', `https://${siteName}:${port} {\nbind 127.0.0.1\ntls ${cert} ${key}`)
    .replace('127.0.0.1:8080', `127.0.0.1:${limpetPort}`);
  const options = `admin off\nauto_https off\nstorage file_system ${folder}\nservers {\nprotocols h1 h2\n}`;
  writeFileSync(join(folder, 'Caddyfile'), `{\n${options}\n}\n${site}`);
  return [`XDG_CONFIG_HOME=${folder}`, 'caddy', 'run', '--adapter', 'caddyfile', '--config', 'Caddyfile'];
}

const proxies = { nginx: ['nginx', planNginx], Caddy: ['env', planCaddy] };

/** One of several sites on a machine. */
async function startBehindFront(env, options) {
  const limpet = await startLimpet(env, { ...options, flags: [...siteFlags, '--behind-front'] });
  const { url, pid, stop } = await startFront(limpet.url, siteName);
  return { ...limpet, url, others: [...limpet.others, pid], stop: () => stop().then(limpet.stop) };
}

/** The proxy counts among the `others`, so that `front` is Limpet's balancers on every side. */
export async function startBehind(name, env, options = {}) {
  if (name === 'HAProxy') return await startBehindFront(env, options);
  const limpet = await startLimpet(env, { ...options, flags: [...production, '--trust-proxy', 'loopback'] });
  const [program, plan] = proxies[name];
  const proxy = await startServer(program, (port, folder) => plan(port, folder, new URL(limpet.url).port));
  const url = `https://127.0.0.1:${proxy.port}`;
  // nginx listens before it has started the processes that serve.
  await exchange(new URL(url), { agent: new BrowserAgent() });
  const others = [...limpet.others, proxy.pid, ...childrenOf(proxy.pid)];
  return { ...limpet, url, others, stop: () => proxy.stop().then(limpet.stop) };
}
