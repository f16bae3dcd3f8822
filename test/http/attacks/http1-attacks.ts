import type { Rng } from '../../sim/machine/rng.ts';
import { cutAnywhere, drawInput } from '../parsing/fuzz.ts';
import { handshake } from '../rig/upgrades.ts';
import { type Attacks, type Line, leave, moment, randomBytes } from './line.ts';

/** On HTTP/1: the counter app's pages, asked for by those who do not wait for the end. */

const pages = ['/', '/api/me', '/api/counter', '/list', '/nowhere', '/slow?ms=30', '/sse?ms=20', '/long-poll?ms=200'];

const get = (page: string): string => `GET ${page} HTTP/1.1\r\nHost: a\r\n\r\n`;

/** A request that takes a body, with as much of it as there is room for here. */
function drawUpload(rng: Rng): string {
  const page = rng.pick(['/upload', '/append', '/login', '/api/counter']);
  const expect = rng.chance(0.3) ? 'Expect: 100-continue\r\n' : '';
  const body = 'x'.repeat(rng.pick([1, 100, 5_000, 70_000, 200_000]));
  const head = `POST ${page} HTTP/1.1\r\nHost: a\r\n${expect}`;
  if (rng.chance(0.5)) return `${head}Content-Length: ${body.length}\r\n\r\n${body}`;
  return `${head}Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
}

const drawRequest = (rng: Rng): string => (rng.chance(0.3) ? drawUpload(rng) : get(rng.pick(pages)));

async function sendInPieces(line: Line, text: string, rng: Rng): Promise<void> {
  for (const piece of cutAnywhere(text, rng)) {
    line.send(piece);
    await moment(rng);
  }
}

const drawFrame = (rng: Rng): Buffer => {
  const bytes = randomBytes(rng, 2_000);
  // A masked frame whose length may be a lie; or no frame at all.
  if (rng.chance(0.5)) bytes.set([0x80 | rng.int(16), 0x80 | rng.int(128)].slice(0, bytes.length));
  return bytes;
};

export const http1Attacks: Attacks = {
  'HTTP/1: request cut anywhere': async (line, rng) => {
    await line.open(rng);
    const text = drawRequest(rng);
    await sendInPieces(line, text.slice(0, rng.int(text.length)), rng);
    await leave(line, rng);
  },
  'HTTP/1: requests broken anywhere': async (line, rng) => {
    await line.open(rng);
    await sendInPieces(line, drawInput(rng).text, rng);
    await leave(line, rng);
  },
  'HTTP/1: requests in a row, then garbage': async (line, rng) => {
    await line.open(rng);
    const isUnread = rng.chance(0.3);
    if (isUnread) line.socket.pause();
    for (let count = 1 + rng.int(30); count > 0; count--) line.send(drawRequest(rng));
    await moment(rng);
    line.send(randomBytes(rng, 1_024));
    await leave(line, rng);
  },
  'HTTP/1: left before the answer': async (line, rng) => {
    await line.open(rng);
    line.send(drawRequest(rng));
    await leave(line, rng);
  },
  'HTTP/1: half closed, then an answer': async (line, rng) => {
    await line.open(rng);
    line.send(drawRequest(rng));
    await moment(rng);
    line.socket.end();
    await line.ended();
    await leave(line, rng);
  },
  'HTTP/1: left in the middle of an answer': async (line, rng) => {
    await line.open(rng);
    line.send(get(`/stream?mb=${1 + rng.int(3)}`));
    await line.answered();
    if (rng.chance(0.5)) line.socket.pause();
    await leave(line, rng);
  },
  'HTTP/1: methods and bodies that are refused': async (line, rng) => {
    await line.open(rng);
    const method = rng.pick(['CONNECT a:443', 'CONNECT /', 'TRACE /', 'BREW /', 'PRI *']);
    line.send(`${method} HTTP/1.1\r\nHost: a\r\n${rng.pick(['', 'Content-Length: 9\r\n', 'Expect: x\r\n'])}\r\n`);
    await moment(rng);
    line.send(randomBytes(rng, 512));
    await leave(line, rng);
  },
  'upgrade: cut before it is whole': async (line, rng) => {
    await line.open(rng);
    const text = handshake([], '/echo');
    await sendInPieces(line, text.slice(0, rng.int(text.length)), rng);
    await leave(line, rng);
  },
  'upgrade: left before the 101': async (line, rng) => {
    await line.open(rng);
    const before = rng.chance(0.3) ? get('/slow?ms=10') : '';
    line.send(before + handshake([], rng.pick(['/echo', '/', '/nowhere'])));
    if (rng.chance(0.5)) line.send(drawFrame(rng));
    await leave(line, rng);
  },
  'upgrade: left after the 101': async (line, rng) => {
    await line.open(rng);
    line.send(handshake([], '/echo'));
    await line.answered();
    for (let count = rng.int(6); count > 0; count--) {
      line.send(drawFrame(rng));
      await moment(rng);
    }
    await leave(line, rng);
  },
  'upgrade: not to a WebSocket': async (line, rng) => {
    await line.open(rng);
    const protocol = rng.pick(['h2c', 'TLS/1.0', 'websocket, h2c', '']);
    const method = rng.pick(['GET', 'POST', 'OPTIONS']);
    line.send(`${method} / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: ${protocol}\r\n\r\n`);
    await moment(rng);
    line.send(rng.chance(0.5) ? get('/') : randomBytes(rng, 512));
    await leave(line, rng);
  },
};
