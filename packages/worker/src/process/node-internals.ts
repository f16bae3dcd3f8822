import { IncomingMessage, ServerResponse } from 'node:http';
import Module from 'node:module';
import { Server, Socket } from 'node:net';

/** One object of each kind whose private fields the worker uses. */
export type NodeSamples = Readonly<Record<'server' | 'socket' | 'request' | 'response' | 'module', object>>;

const shortResponse = 'a client may wait for the rest of a response that is shorter than its Content-Length';
const wrongClose = "the app's server.close() may call back too early, or never";

/** The private fields without which a promise would fail in silence. PATCHES.md lists all patches. */
const needed: readonly (readonly [owner: keyof NodeSamples, fields: readonly string[], risk: string])[] = [
  ['socket', ['_bytesDispatched'], shortResponse],
  ['response', ['_header', '_hasBody', '_contentLength', 'chunkedEncoding'], shortResponse],
  ['response', ['shouldKeepAlive'], "the app's calls to its own port may not save their sessions"],
  ['request', ['upgrade'], 'a WebSocket may not save its session, and may hold its lock() forever'],
  ['request', ['_consuming'], 'an app that responds before it has read an upload may get only a part of it'],
  ['server', ['_connections'], wrongClose],
  ['socket', ['_server'], wrongClose],
  ['module', ['_compile'], 'the sessions of express-session and @fastify/session may end with their process'],
];

export function takeSamples(): NodeSamples {
  const socket = new Socket();
  const request = new IncomingMessage(socket);
  return { server: new Server(), socket, request, response: new ServerResponse(request), module: Module.prototype };
}

/** Returns a warning for each field that this Node lacks. */
export function findMissingInternals(samples: NodeSamples = takeSamples()): readonly string[] {
  return needed.flatMap(([owner, fields, risk]) =>
    fields
      .filter((field) => !(field in samples[owner]))
      .map(
        (field) =>
          `limpet: Node ${process.version} lacks ${owner}.${field}, so ${risk}: use an earlier Node, or a later Limpet`,
      ),
  );
}
