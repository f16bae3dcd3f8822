import { once } from 'node:events';
import { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { LimpetError, type RequestId } from '@limpet/core';
import type { Participant } from '@limpet/session';
import { openServer } from '../listen/app-socket.ts';
import { Gate } from './gate.ts';

const marker = 'uncommitted';

/** Node writes a whole response, a chunk and a bare head in different ways. */
const ways: readonly ((response: ServerResponse) => void)[] = [
  (response) => response.end(marker),
  (response) => response.write(Buffer.from(marker)),
  (response) => response.flushHeaders(),
];

const refusesCommit: Participant = {
  reach: () => ({ kind: 'gone' }),
  delivered() {},
  end() {},
  held: () => null,
};

/**
 * The gate depends on Node writing responses through `_write` and `_writev` of their socket, which Node does not promise. So this sends
 * responses whose commit is refused over real connections at `path`, and rejects with LIMPET_GATE_BYPASSED if one of them arrives. It
 * needs no HTTP server, whose requests a tracing agent would record.
 */
export async function proveGate(path: string): Promise<void> {
  const unused = [...ways];
  const server = await openServer({ path }, (socket) => unused.pop()?.(gatedResponse(socket)));
  const received = await Promise.all(ways.map(() => readFirstBytes(path))).finally(() => server.close());
  if (received.some((bytes) => !bytes.startsWith('HTTP/1.1 409 ') || bytes.includes(marker)))
    throw new LimpetError('LIMPET_GATE_BYPASSED', { version: process.version });
}

function gatedResponse(socket: Socket): ServerResponse {
  socket.on('error', () => {});
  const request = Object.assign(new IncomingMessage(socket), {
    httpVersionMajor: 1,
    httpVersionMinor: 1,
    complete: true,
  });
  const response = new ServerResponse(request);
  new Gate(socket).begin({
    request: '0'.repeat(32) as RequestId,
    session: null,
    keyed: null,
    waitLeftMs: 0,
    chunkWaitMs: 0,
    participant: refusesCommit,
    isOver: false,
    response,
    lines: () => '',
  });
  response.assignSocket(socket);
  return response.setHeader('x-state', marker);
}

async function readFirstBytes(path: string): Promise<string> {
  const socket = connect(path).setEncoding('latin1');
  const [bytes] = await once(socket, 'data');
  socket.destroy();
  return bytes;
}
