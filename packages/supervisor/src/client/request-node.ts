import { randomBytes } from 'node:crypto';
import { type IncomingMessage, request } from 'node:http';
import {
  formatAddress,
  formatViewNumber,
  internalHeaders,
  internalPrefix,
  LimpetError,
  parseNodeId,
} from '@limpet/core';
import { socketPath } from '@limpet/transport';
import { badCommand, unknownNode } from '../base/events.ts';
import { readClusterFile, runDirectoryAt } from '../run-directory/run-directory.ts';
import { askCluster } from './ask-cluster.ts';

export interface NodeRequest {
  readonly node: string;
  readonly method: string;
  readonly path: string;
  /** Names and values. */
  readonly headers: readonly (readonly [string, string])[];
  readonly body: Buffer | null;
}

export interface NodeResponse {
  /** The app's headers, without the internal ones. */
  readonly headers: readonly (readonly [string, string])[];
  readonly message: IncomingMessage;
}

/**
 * Sends one request to a node, bypassing the balancer. It uses the node's socket, which only the cluster's user can reach, and passes the
 * usual admission and gate, so it grants no new access. A session whose primary is another node is refused. Rejects with the errors of
 * `askCluster`, LIMPET_UNKNOWN_NODE, LIMPET_NODE_DOWN, LIMPET_BAD_COMMAND.
 */
export async function requestNode(runDir: string, asked: NodeRequest): Promise<NodeResponse> {
  const status = await askCluster(runDir, 'status', null);
  const sockets = readClusterFile(runDirectoryAt(runDir))?.sockets;
  const found = status.nodes.find(({ id }) => id === asked.node);
  const id = parseNodeId(asked.node);
  if (found === undefined || id === null) throw unknownNode(asked.node, status.nodes);
  if (found.pid === null || status.view === null || sockets === undefined) {
    throw new LimpetError('LIMPET_NODE_DOWN', { node: asked.node });
  }
  const session = await findOwnSession(runDir, asked);
  const { host, protocol } = new URL(status.url);
  const lines = [
    ...(asked.headers.some(([name]) => name.toLowerCase() === 'host') ? [] : [['Host', host] as const]),
    ...asked.headers,
    ...(asked.body === null ? [] : [['Content-Length', String(asked.body.length)] as const]),
    ['X-Forwarded-For', '127.0.0.1'] as const,
    ['X-Forwarded-Proto', protocol.slice(0, -1)] as const,
    ['X-Forwarded-Host', host] as const,
    // The worker expects the internal headers last.
    [internalHeaders.request, randomBytes(16).toString('hex')] as const,
    [internalHeaders.view, formatViewNumber(status.view)] as const,
    ...(session === null ? [] : [[internalHeaders.session, session] as const]),
  ];
  const message = await send(
    socketPath(sockets, `${formatAddress({ id, incarnation: found.incarnation })}.http`),
    asked,
    lines,
  );
  if (message.headers[internalHeaders.verdict] !== undefined) {
    message.resume();
    throw badCommand(`${asked.node} does not accept requests now (${message.statusCode}): see \`limpet status\``);
  }
  const pairs = Array.from({ length: message.rawHeaders.length / 2 }, (_, at): readonly [string, string] => [
    message.rawHeaders[2 * at] ?? '',
    message.rawHeaders[2 * at + 1] ?? '',
  ]);
  return { headers: pairs.filter(([name]) => !name.toLowerCase().startsWith(internalPrefix)), message };
}

/** The id in the request's cookies when it lives at this node; null when there is none. */
async function findOwnSession(runDir: string, { node, headers }: NodeRequest): Promise<string | null> {
  const cookies = headers.filter(([name]) => name.toLowerCase() === 'cookie').map(([, value]) => value);
  if (cookies.length === 0) return null;
  const asking = askCluster(runDir, 'why', { id: cookies.join('; '), whole: true });
  const answer = await asking.catch((error: unknown) => {
    // Cookies without a session of this cluster are passed on to the app.
    if (error instanceof LimpetError && error.code === 'LIMPET_BAD_COMMAND') return null;
    throw error;
  });
  if (answer === null || 'pins' in answer) return null;
  if (answer.primary === node) return answer.id ?? null;
  throw badCommand(
    `this session is on ${answer.primary ?? 'no node at the moment'}, not on ${node}: send the request there, or without the cookie`,
  );
}

function send(
  path: string,
  { method, path: target, body }: NodeRequest,
  lines: NodeResponse['headers'],
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const outgoing = request({ socketPath: path, method, path: target, headers: lines.flat(), agent: false }, resolve);
    outgoing.once('error', (error) => reject(badCommand(`the node has not answered: ${error.message}`)));
    outgoing.end(body ?? undefined);
  });
}
