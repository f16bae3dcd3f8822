// `node load.mjs <url> <file>`: users visit the README's app 100 times a second, from when this makes the file until it is deleted.
// A request is sent when it is due, by a new user if all others wait, up to `usersMax`. Half are POSTs, which no proxy repeats.
import { existsSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';

const [url, file] = process.argv.slice(2);
const { Agent, request } = url.startsWith('https:') ? https : http;
// Node would read all trusted certificates again for each connection, which takes longer than the time between two requests.
const agent = new Agent({ keepAlive: true, secureContext: createSecureContext() });
/** More than nginx takes with Debian's settings. Without a limit, a busy machine would never catch up. */
const usersMax = 500;
const idle = [];
const failures = [];
const visits = [];
let [slowestMs, due, waiting] = [0, 0, 0];

async function visit(method) {
  const user = idle.shift() ?? { cookie: '', visits: 0 };
  const beganMs = performance.now();
  const response = await new Promise((resolve, reject) =>
    request(url, { method, agent, headers: { cookie: user.cookie } }, resolve)
      .on('error', reject)
      .end(method === 'POST' ? 'a=1' : undefined),
  );
  const body = await text(response);
  slowestMs = Math.max(slowestMs, Math.round(performance.now() - beganMs));
  user.cookie = response.headers['set-cookie']?.map((line) => line.split(';')[0]).join('; ') ?? user.cookie;
  // The app has no route for POST, and says so itself.
  const wanted = method === 'POST' ? 'Cannot POST /' : ` ${++user.visits}\n`;
  if (!body.includes(wanted)) throw new Error(`${method}: ${response.statusCode} ${body} instead of ${wanted}`);
  idle.push(user);
}

await visit('GET');
writeFileSync(file, '');
for (const beganMs = performance.now(); existsSync(file); await sleep(5)) {
  for (const dueNow = (performance.now() - beganMs) / 10; due < dueNow; due += 1) {
    if (waiting >= usersMax) continue;
    waiting += 1;
    const visiting = visit(visits.length % 2 === 0 ? 'GET' : 'POST').catch((error) => failures.push(error.message));
    visits.push(visiting.finally(() => waiting--));
  }
}
await Promise.all(visits);
agent.destroy();
process.stdout.write(JSON.stringify({ requests: visits.length, failures, slowestMs }));
