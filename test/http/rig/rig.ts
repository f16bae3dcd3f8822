import { connect, type Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import type { Welcome } from '@limpet/config';
import { clientLimitsDefault } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { TestCluster, type TestClusterOptions, until } from '../../../packages/balancer/testing/harness.ts';
import { poolOf } from '../../../packages/balancer/testing/test-upstream.ts';
import { RecordingUpstream } from './recording-upstream.ts';
import { type ReadResponse, readResponses } from './strict-reader.ts';

/** A client on a real socket that sends raw bytes and keeps what comes back. */
export class RawClient {
  readonly socket: Socket;
  text = '';
  isClosed = false;
  /** Methods of the requests it has sent, for reading the answers. */
  readonly methods: string[] = [];

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true });
    this.socket.on('data', (chunk) => {
      this.text += chunk.toString('latin1');
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.isClosed = true;
    });
  }

  send(text: string): void {
    if (!this.socket.destroyed) this.socket.write(text, 'latin1');
  }

  /** Sends each piece in a turn of its own, so that the balancer reads it by itself. */
  async sendPieces(pieces: readonly string[]): Promise<void> {
    for (const piece of pieces) {
      this.send(piece);
      await turn();
    }
  }

  get responses(): ReturnType<typeof readResponses> {
    return readResponses(this.text, this.methods, this.isClosed);
  }

  /** The next `count` final answers since the connection was opened. */
  async finals(count: number): Promise<readonly ReadResponse[]> {
    await until(() => this.responses.finals.length >= count || this.isClosed);
    return this.responses.finals;
  }

  async closed(): Promise<void> {
    await until(() => this.isClosed);
  }
}

export { until };

type Log = NonNullable<TestClusterOptions['log']>;

export interface RigOptions {
  readonly welcome?: Partial<Welcome>;
  readonly bounds?: TestClusterOptions['bounds'];
  /** Gets what the balancer logs, besides the rig. */
  readonly log?: Log;
}

/** `LIMPET_TEST_LANE=careful` puts every test through the careful lane alone. */
const lane = process.env['LIMPET_TEST_LANE'] === 'careful' ? 'careful' : 'auto';

/** Heads of 16 KiB: the inputs about them are that large, and are sent byte by byte. */
export const rigLimits = {
  ...clientLimitsDefault,
  headBytes: 16 * 1024,
  cookieBytes: 8 * 1024,
  targetBytes: 8 * 1024,
  answerHeadBytes: 64 * 1024,
  answerTimeMs: 300_000,
};

/** The real balancer between raw clients and a recording upstream, which is its one worker, or a program in a pool. */
export class Rig {
  readonly cluster: TestCluster;
  readonly upstream: RecordingUpstream;
  /** What the balancer logged as its own failure: always empty at the end. */
  readonly failures: unknown[] = [];
  port = 0;
  /** Which lane the balancer was told to use. */
  readonly lane: NonNullable<Welcome['lane']>;
  /** The upstream is a program that Limpet did not start. */
  readonly isPool: boolean;
  readonly #clients: RawClient[] = [];

  private constructor(upstream: RecordingUpstream, { log, welcome, bounds }: RigOptions) {
    this.upstream = upstream;
    this.isPool = welcome?.pools !== undefined;
    const both: Log = {
      debug: () => {},
      warn: (...values: Parameters<Log['warn']>) => log?.warn(...values),
      error: (...values: Parameters<Log['error']>) => {
        this.failures.push(values);
        log?.error(...values);
      },
    };
    this.lane = welcome?.lane ?? lane;
    this.cluster = new TestCluster({
      nodes: 1,
      log: both,
      welcome: { lane, clientLimits: rigLimits, ...welcome },
      ...(bounds && { bounds }),
    });
  }

  static async start(options: RigOptions = {}): Promise<Rig> {
    const rig = new Rig(new RecordingUpstream(), options);
    await rig.upstream.listen(rig.workerPath);
    rig.port = await rig.cluster.start(null);
    return rig;
  }

  /** With a program in a pool, and no worker. */
  static async startPool(welcome: Partial<Welcome> = {}, host = '127.0.0.1', log?: Log): Promise<Rig> {
    const upstream = new RecordingUpstream();
    const url = `http://${host}:${await upstream.listenOnPort()}`;
    const upstreams = [{ name: 'n1', url, weight: 1, requestsMax: null }];
    const rig = new Rig(upstream, {
      welcome: { pools: [{ ...poolOf([]), upstreams }], hasNodes: false, ...welcome },
      ...(log && { log }),
    });
    rig.port = await rig.cluster.start(null);
    return rig;
  }

  /** The Unix socket of its worker. */
  get workerPath(): string {
    return this.cluster.socketOf(nodeIdAt(1));
  }

  client(): RawClient {
    const client = new RawClient(this.port);
    this.#clients.push(client);
    return client;
  }

  /** One request on a connection of its own, to its first final answer or the connection's end. */
  async ask(text: string): Promise<RawClient & { readonly response: ReadResponse | undefined }> {
    const client = this.client();
    client.methods.push(text.slice(0, text.indexOf(' ')));
    client.send(text);
    const [response] = await client.finals(1);
    return Object.assign(client, { response });
  }

  async close(): Promise<void> {
    for (const { socket } of this.#clients) socket.destroy();
    await this.cluster.close();
    this.upstream.close();
  }
}
