// The crowd of downloads.mjs, in a process of its own. Its clients arrive at once, ask for a large file, and stop reading after the first
// bytes. It sends one message when each of them has had those bytes or has failed, and its clients leave when it is killed.
import { dlopen } from 'node:ffi';
import { BoundSocket, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { request } from './downloads-client.mjs';

const { url, protocol, coding, readers, isLoopback } = JSON.parse(process.argv[2]);

const { setsockopt } = dlopen(null, {
  setsockopt: { arguments: ['i32', 'i32', 'i32', 'pointer', 'u32'], return: 'i32' },
}).functions;

/**
 * Linux's SO_RCVBUF and TCP_MAXSEG. With loopback's own packets of 64 KB, the kernel takes megabytes for each client. Even so it takes about
 * 700 KB, so 5,000 clients can use up the machine's memory for TCP (`net.ipv4.tcp_mem`).
 */
const slowLine = [
  [1, 8, 16_384],
  [6, 2, 1_460],
];

function openSocket(at) {
  const handle = new BoundSocket({ host: `127.2.${Math.floor(at / 250)}.${1 + (at % 250)}` });
  for (const [level, name, value] of isLoopback ? [] : slowLine)
    if (setsockopt(handle.fd(), level, name, Int32Array.of(value), 4) !== 0) throw new Error('setsockopt has failed');
  return new Socket({ handle }).connect(Number(new URL(url).port), '127.0.0.1');
}

const begun = [];
while (begun.length < readers) {
  begun.push(request(openSocket(begun.length), protocol, '/large.txt', coding));
  // Each request follows its connection at once. Otherwise the proxy would accept the whole crowd before it had any work.
  await nextTurn();
}
const downloads = await Promise.all(begun);
process.on('disconnect', () => process.exit());
process.send(downloads.filter(({ isServed }) => !isServed).length);
