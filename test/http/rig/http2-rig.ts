import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionOptions,
  connect,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { fileURLToPath } from 'node:url';
import { Rig, type RigOptions } from './rig.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));

export const http2Welcome = { tls: [{ cert: fixture('one.cert.pem'), key: fixture('one.key.pem') }], http2: true };

/** A rig that speaks TLS, and HTTP/2 in it. */
export const startHttp2Rig = ({ welcome, ...options }: RigOptions = {}): Promise<Rig> =>
  Rig.start({
    ...options,
    welcome: { ...http2Welcome, ...welcome },
  });

export const connectHttp2 = (port: number, options: ClientSessionOptions = {}): ClientHttp2Session => {
  const session = connect(`https://127.0.0.1:${port}`, { ...options, rejectUnauthorized: false });
  session.on('error', () => {});
  return session;
};

export interface Http2Response {
  readonly status: number;
  readonly fields: { readonly [name: string]: string | readonly string[] | undefined };
  readonly body: string;
  /** Interim answers that came before it. */
  readonly interim: readonly { readonly [name: string]: unknown }[];
  /** The code of a reset; 0: none, or without an error. */
  readonly reset: number;
  /** The stream ended before its answer did. */
  readonly isCut: boolean;
}

/** What comes back on a stream, up to its end. */
export function responseOf(stream: ClientHttp2Stream): Promise<Http2Response> {
  return new Promise((resolve) => {
    let body = '';
    let fields: Record<string, string | readonly string[] | undefined> = {};
    let hasEnded = false;
    const interim: Record<string, unknown>[] = [];
    stream.on('headers', (got) => interim.push({ ...got }));
    stream.on('response', (got) => {
      fields = { ...got } as typeof fields;
    });
    stream.setEncoding('latin1').on('data', (chunk: string) => {
      body += chunk;
    });
    stream.on('end', () => {
      hasEnded = true;
    });
    stream.on('error', () => {});
    stream.on('close', () => {
      const status = Number(fields[':status'] ?? 0);
      const reset = stream.rstCode ?? 0;
      resolve({ status, fields, body, interim, reset, isCut: !hasEnded || reset !== 0 });
    });
  });
}

/** One request and its answer. `body` undefined: none. */
export function ask(
  session: ClientHttp2Session,
  fields: OutgoingHttpHeaders,
  body?: string | Buffer,
): Promise<Http2Response> {
  const stream = session.request({ ':authority': 'a', ...fields }, { endStream: body === undefined });
  const response = responseOf(stream);
  if (body !== undefined) stream.end(body);
  return response;
}
