// `node visitors.mjs <kind> <words>`: visitors that curl cannot play. Each kind prints what it has seen.
import { execSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, createSecureContext } from 'node:tls';

const secureContext = createSecureContext();
const requestOf = (host, path, lines = '') =>
  `GET ${path} HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n${lines}\r\n`;
const bodyOf = async (socket) => (await text(socket)).split('\r\n\r\n')[1];
const greet = (name, options) => connectTls({ host: name, port: 443, servername: name, secureContext, ...options });
const closed = (socket) =>
  new Promise((resolve) =>
    socket
      .on('error', () => {})
      .on('close', resolve)
      .resume(),
  );

const kinds = {
  /** Sends its greeting in two TLS records. */
  async split(name) {
    const splitter = createServer((inner) =>
      inner.once('data', (record) => {
        const outer = connect(443, name);
        for (const part of [record.subarray(5, 45), record.subarray(45)])
          outer.write(Buffer.concat([record.subarray(0, 3), Buffer.from([part.length >> 8, part.length & 255]), part]));
        inner.pipe(outer).pipe(inner);
      }),
    );
    await once(splitter.listen(0, '127.0.0.1'), 'listening');
    const socket = greet(name, { host: '127.0.0.1', port: splitter.address().port });
    socket.write(requestOf(name, '/name'));
    return await bodyOf(socket);
  },

  /** Greets with exactly this name, which curl would correct. */
  async named(name, servername) {
    const socket = greet(name, { servername, checkServerIdentity: () => undefined });
    socket.write(requestOf(servername, '/name'));
    return await bodyOf(socket);
  },

  /** A local program that speaks to an inner port as the front does. */
  async claim(name, port) {
    const tcp = connect({ port: Number(port), host: '127.0.0.1', localAddress: '127.0.0.80' });
    await new Promise((resolve) => tcp.write('PROXY UNKNOWN\r\n', resolve));
    const socket = greet(name, { socket: tcp });
    socket.write(requestOf(name, '/visitor', 'X-Forwarded-User: ann\r\n'));
    return await bodyOf(socket);
  },

  /** Opens many connections at once, and keeps them while the command runs. */
  async crowd(name, count, command) {
    const sockets = Array.from({ length: Number(count) }, () => greet(name));
    await Promise.all(sockets.map((one) => Promise.race([once(one, 'secureConnect').catch(() => {}), closed(one)])));
    return `${sockets.filter((one) => one.authorized).length} ${execSync(command)}`;
  },

  /** The same for a site that does not respond. The command runs when `refusals` connections have been closed. */
  async queue(name, count, refusals, command) {
    let left = Number(refusals);
    await new Promise((resolve) => {
      for (let at = 0; at < Number(count); at++) closed(greet(name)).then(() => --left === 0 && resolve());
    });
    return execSync(command);
  },

  /** Sends a byte of a greeting or a head each second on many connections. Prints how many were let in, once all are closed. */
  async drip(name, port, count) {
    const begin =
      port === '443' ? Buffer.from([0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc]) : `GET / HTTP/1.1\r\nHost: ${name}\r\nX: `;
    const drips = await Promise.all(
      Array.from({ length: Number(count) }, async () => {
        const socket = connect(Number(port), name);
        let sent = 0;
        socket.write(begin);
        setInterval(() => socket.writable && socket.write('a', () => sent++), 1_000);
        await closed(socket);
        return sent;
      }),
    );
    return drips.filter((sent) => sent > 5).length;
  },

  /** Reads 100 KB a second for some time, and then the rest. Prints the megabytes that it has got. */
  async slow(name, seconds) {
    const socket = greet(name).on('error', () => {});
    socket.write(requestOf(name, '/megabytes/40'));
    const [beganMs, endMs] = [performance.now(), performance.now() + 1_000 * Number(seconds)];
    let bytes = 0;
    for await (const chunk of socket) {
      bytes += chunk.length;
      if (performance.now() < endMs) await sleep(Math.max(0, beganMs + bytes / 100 - performance.now()));
    }
    return Math.floor(bytes / 1_000_000);
  },
};

const [kind, ...words] = process.argv.slice(2);
process.stdout.write(String(await kinds[kind](...words)), () => process.exit());
