// `node sleep-visitors.mjs <host name> <cycles> <seed>`: visits sleeper.mjs, which sleeps after one second, until that has woken so often.
// Most visits begin near the moment at which the site falls asleep. It prints what it has seen as JSON.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { Agent, request } from 'node:https';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';

const [host, cycles, seed] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const seen = { sent: [], failures: [], whileFallingAsleep: 0, slowestMs: 0 };
const starts = new Set();

let state = seed;
function between(least, most) {
  state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
  return least + (state / 2 ** 32) * (most - least);
}
const pick = (list) => list[Math.floor(between(0, list.length))];

/** Sends a POST of the user through `send`, and checks that the session has gone on. */
async function post(user, send, ms = 0) {
  const id = seen.sent.push(seen.sent.length + 1);
  const { headers, body } = await send(`/?id=${id}&ms=${ms}`, user.cookie ? { cookie: user.cookie } : {});
  user.cookie ??= headers['set-cookie']?.[0].split(';')[0];
  if (body !== `visit ${++user.visits}`) throw new Error(`request ${id} of visit ${user.visits} got: ${body}`);
  starts.add(headers['x-start']);
}

const overHttp1 = (options) => async (path, headers) => {
  const [response] = await once(request({ host, path, method: 'POST', headers, ...options }).end(), 'response');
  return { headers: response.headers, body: await text(response) };
};

const overHttp2 = (session) => async (path, fields) => {
  const stream = session.request({ ':method': 'POST', ':path': path, ...fields }).end();
  const [headers] = await once(stream, 'response');
  return { headers, body: await text(stream) };
};

/** A connection that holds back all but the first packet of its handshake for this time. */
function withSlowHandshake(pauseMs) {
  const socket = connect(443, host);
  let writes = 0;
  const slow = new Duplex({
    read() {},
    write: (chunk, _, done) => void sleep(++writes === 2 ? pauseMs : 0).then(() => socket.write(chunk, done)),
    destroy: (error, done) => void socket.destroy().once('close', () => done(error)),
  });
  socket.on('data', (chunk) => slow.push(chunk)).on('end', () => slow.push(null));
  socket.on('error', (error) => slow.destroy(error));
  return connectTls({ socket: slow, servername: host });
}

/** Each pause may outlast the time after which the site sleeps. */
const visits = {
  plain: (user) => post(user, overHttp1({ agent: false })),
  slow: (user, pauseMs) => post(user, overHttp1({ agent: false }), pauseMs),
  handshake: (user, pauseMs) => post(user, overHttp1({ createConnection: () => withSlowHandshake(pauseMs) })),
  async silent(user, pauseMs) {
    const socket = connectTls({ host, port: 443, servername: host });
    await once(socket, 'secureConnect');
    await sleep(pauseMs);
    await post(user, overHttp1({ createConnection: () => socket }));
  },
  async keepAlive(user, pauseMs) {
    const agent = new Agent({ keepAlive: true });
    await post(user, overHttp1({ agent }));
    await sleep(pauseMs);
    await post(user, overHttp1({ agent }));
    agent.destroy();
  },
  async http2(user, pauseMs) {
    const session = connectHttp2(`https://${host}`).on('error', () => {});
    await post(user, overHttp2(session));
    await sleep(pauseMs);
    await post(user, overHttp2(session));
    session.close();
  },
  async redirect(user) {
    const [response] = await once(get({ host, agent: false }), 'response');
    if (response.resume().statusCode !== 308) throw new Error(`port 80 has responded with ${response.statusCode}`);
    await visits.plain(user);
  },
};

async function visit(user, afterMs, kind, pauseMs) {
  await sleep(afterMs);
  if (readFileSync('/proc/net/unix', 'latin1').includes('@limpet-falling-asleep-')) seen.whileFallingAsleep += 1;
  const beganMs = performance.now();
  await visits[kind](user, pauseMs).catch((error) => seen.failures.push(`${kind}: ${error.message}`));
  if (kind === 'plain') seen.slowestMs = Math.max(seen.slowestMs, Math.round(performance.now() - beganMs));
}

const kinds = [...Object.keys(visits), 'plain', 'plain', 'plain'];
const users = [{ visits: 0 }, { visits: 0 }];
while (starts.size <= cycles && seen.failures.length === 0) {
  const firstMs = between(
    ...pick([
      [980, 1_030],
      [1_030, 1_300],
      [1_030, 1_300],
      [1_300, 2_000],
    ]),
  );
  const plans = users.map((user, at) => [
    user,
    firstMs + at * between(0, 300),
    pick(kinds),
    Math.round(between(0, 1_400)),
  ]);
  await Promise.all(plans.map((plan) => visit(...plan)));
}
process.stdout.write(JSON.stringify({ ...seen, cycles: starts.size - 1 }));
process.exit();
