import { IncomingMessage, ServerResponse } from 'node:http';
import Module from 'node:module';
import { Socket } from 'node:net';

/** One object of each kind whose private fields the worker uses. */
export type NodeSamples = Readonly<Record<'socket' | 'response' | 'module', object>>;

const shortResponse = 'a client may wait for the rest of a response that is shorter than its Content-Length';

/** The private fields without which a promise would fail in silence. PATCHES.md lists all patches. */
const needed: readonly (readonly [owner: keyof NodeSamples, fields: readonly string[], risk: string])[] = [
  ['socket', ['_bytesDispatched'], shortResponse],
  ['response', ['_header', '_hasBody', '_contentLength'], shortResponse],
  ['socket', ['_events'], "a request's listeners may stay on the connection for the next client"],
  ['module', ['_compile'], 'the sessions of express-session and @fastify/session may end with their process'],
];

function takeSamples(): NodeSamples {
  const socket = new Socket();
  return { socket, response: new ServerResponse(new IncomingMessage(socket)), module: Module.prototype };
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
