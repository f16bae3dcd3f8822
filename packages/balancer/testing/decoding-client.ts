import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request as requestHttp1 } from 'node:http';
import { connect } from 'node:http2';
import type { Readable } from 'node:stream';
import { brotliDecompressSync, constants, gunzipSync } from 'node:zlib';

export interface DownloadOptions {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders;
}

/** One request of a client that accepts what browsers accept, on a connection of its own: HTTP/2 for https, and HTTP/1.1 otherwise. */
export class Download {
  status = 0;
  headers: IncomingHttpHeaders = {};
  trailers: NodeJS.Dict<string | string[]> = {};
  /** Null until the head has come. */
  stream: Readable | null = null;
  /** Called before any of the body is read. */
  onHead = (): void => {};
  /** What the protocol says about the end, whatever the coding says. */
  readonly ended: Promise<'whole' | 'cut'>;
  readonly #pieces: Buffer[] = [];

  constructor(url: string, { method = 'GET', headers: own = {} }: DownloadOptions = {}) {
    const headers = { 'accept-encoding': 'gzip, deflate, br, zstd', ...own };
    const { origin, pathname, search, protocol } = new URL(url);
    this.ended = new Promise((resolve) => {
      const onError = (): void => resolve('cut');
      if (protocol === 'http:') {
        const request = requestHttp1(url, { method, headers, agent: false }, (response) => {
          this.#read(response.statusCode, response.headers, response);
          response.on('error', onError).on('end', () => {
            this.trailers = response.trailers;
            resolve('whole');
          });
        });
        request.on('error', onError).end();
        return;
      }
      const session = connect(origin, { rejectUnauthorized: false }).on('error', onError);
      const stream = session.request({ ':method': method, ':path': pathname + search, ...headers });
      stream.on('response', (fields) => this.#read(fields[':status'], fields, stream));
      stream.on('trailers', (fields) => Object.assign(this.trailers, fields));
      stream.on('error', () => {}).end();
      stream.on('close', () => {
        session.close();
        resolve(stream.rstCode === 0 ? 'whole' : 'cut');
      });
    });
  }

  #read(status: number | undefined, headers: IncomingHttpHeaders, stream: Readable): void {
    this.status = status ?? 0;
    this.headers = headers;
    this.stream = stream.on('data', (piece: Buffer) => this.#pieces.push(piece));
    this.onHead();
  }

  get coding(): string | undefined {
    return this.headers['content-encoding'];
  }

  /** The body as it was sent. */
  get received(): Buffer {
    return Buffer.concat(this.#pieces);
  }

  /** Throws unless the coding is complete, and its checksum is right. */
  get body(): Buffer {
    const { coding, received } = this;
    return coding === undefined ? received : coding === 'br' ? brotliDecompressSync(received) : gunzipSync(received);
  }

  /** What a client can show of a stream by now. */
  get textSoFar(): string {
    const { coding, received } = this;
    return String(coding === 'gzip' ? gunzipSync(received, { finishFlush: constants.Z_SYNC_FLUSH }) : this.body);
  }
}

/** Rejects if the response is cut. */
export async function download(url: string, options?: DownloadOptions): Promise<Download> {
  const response = new Download(url, options);
  if ((await response.ended) === 'cut') throw new Error(`the response to ${url} was cut`);
  return response;
}
