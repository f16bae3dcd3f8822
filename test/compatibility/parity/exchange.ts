import { createHash } from 'node:crypto';
import { type Agent, type ClientRequest, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { waitUntil } from '../../support/wait-until.ts';
import type { Host } from './hosts.ts';

export interface Sent {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders | readonly string[];
  readonly body?: string | Buffer;
  /** Without one, the request has its own connection. */
  readonly agent?: Agent;
  /** Writes the body instead of `body`. */
  readonly write?: (outgoing: ClientRequest) => void;
}

/** All that a client sees of a response. */
export interface Received {
  /** 0 if the connection ended without a response. */
  readonly status: number;
  readonly reason: string;
  /** Without those that differ between connections and moments. */
  readonly lines: readonly string[];
  readonly hasDate: boolean;
  readonly interim: readonly string[];
  /** One character for each byte; a digest if it is long. */
  readonly body: string;
  readonly trailers: readonly string[];
  readonly isComplete: boolean;
}

const varying = /^(?:date|connection|keep-alive|set-cookie: limpet)/i;

/** Without Limpet's affinity cookie, and the `private` that comes with it. */
function linesOf(raw: readonly string[]): readonly string[] {
  const lines = raw.flatMap((name, at) => (at % 2 === 0 ? `${name}: ${raw[at + 1]}` : []));
  const hasCookie = lines.some((line) => line.startsWith('Set-Cookie: limpet'));
  return lines.filter((line) => !varying.test(line) && !(hasCookie && line === 'Cache-Control: private'));
}

export function open({ port }: Pick<Host, 'port'>, path: string, sent: Sent = {}): ClientRequest {
  const { method = 'GET', headers = {}, agent = false, body, write = (outgoing) => outgoing.end(body) } = sent;
  // Without this header Node's client asks for the connection to be closed, which browsers do not.
  const all = Array.isArray(headers) ? headers : { Host: 'app.example', Connection: 'keep-alive', ...headers };
  const outgoing = request({ host: '127.0.0.1', port, path, method, headers: all, agent }).on('error', () => {});
  write(outgoing);
  return outgoing;
}

export function send(host: Pick<Host, 'port'>, path: string, sent: Sent = {}): Promise<Received> {
  const outgoing = open(host, path, sent);
  const interim: string[] = [];
  const pieces: Buffer[] = [];
  return new Promise((resolve) => {
    const end = (incoming?: IncomingMessage): void => {
      const bytes = Buffer.concat(pieces);
      resolve({
        status: incoming?.statusCode ?? 0,
        reason: incoming?.statusMessage ?? '',
        lines: linesOf(incoming?.rawHeaders ?? []),
        hasDate: incoming?.headers.date !== undefined,
        interim,
        body: bytes.length > 100_000 ? createHash('sha1').update(bytes).digest('hex') : bytes.toString('latin1'),
        trailers: linesOf(incoming?.rawTrailers ?? []),
        isComplete: incoming?.complete ?? false,
      });
      if (sent.agent === undefined) outgoing.destroy();
    };
    const unanswered = (): void => end();
    outgoing.on('close', unanswered);
    outgoing.on('information', (head) => interim.push(`${head.statusCode} ${linesOf(head.rawHeaders)}`.trim()));
    for (const event of ['upgrade', 'connect'])
      outgoing.on(event, (incoming, socket) => {
        socket.destroy();
        end(incoming);
      });
    outgoing.on('response', (incoming) => {
      outgoing.off('close', unanswered);
      incoming.on('data', (piece) => pieces.push(piece)).on('error', () => {});
      incoming.on('close', () => end(incoming));
    });
  });
}

export const statusOf = async (...args: Parameters<typeof send>): Promise<number> => (await send(...args)).status;

export const jsonOf = async <T = Record<string, unknown>>(...args: Parameters<typeof send>): Promise<T> =>
  JSON.parse(Buffer.from((await send(...args)).body, 'latin1').toString());

/** What the app has logged for the requests with `?log=NAME`, once that is `count` entries. */
export async function logOf(host: Host, name: string, count: number): Promise<readonly string[]> {
  const read = (): Promise<string[]> => jsonOf(host, `/log?of=${name}`);
  await waitUntil(async () => (await read()).length >= count, { what: `${count} entries of ${name} (${host.name})` });
  return read();
}
