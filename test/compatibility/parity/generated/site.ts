import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { killAll } from '../../../support/processes.ts';
import { waitUntil } from '../../../support/wait-until.ts';
import { type Host, startAlone, startLimpet } from '../hosts.ts';
import { type ClientConnection, type Incoming, openConnection, siteFiles } from './connections.ts';
import type { Protocol, Script } from './plan.ts';

const fileOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const healthPath = '/balancer';

/** A line that the app has written. `id` names a request, a block or `process`. */
export interface JournalEntry {
  readonly id: string;
  readonly event: string;
  readonly detail?: string;
  readonly pid: number;
}

/** The app under Node alone or under Limpet, with the means to steer it and to read what it has seen. */
export class Site {
  readonly host: Host;
  readonly protocol: Protocol;
  readonly #journal: JournalEntry[] = [];
  readonly #journalFile: number;
  readonly #seen = new Set<string>();
  readonly #reader = setInterval(() => this.#readJournal(), 10);
  #unread = '';
  #toBalancer: Promise<ClientConnection> | null = null;

  /** `nodes`: null for Node alone. */
  static async start({ protocol, lane, ending }: Script, nodes: number | null): Promise<Site> {
    const isSecure = protocol !== 'HTTP/1.1';
    const env = {
      LISTEN_WITH: ending.listensWith,
      LISTEN_FOR: ending.listensForBoth ? 'SIGTERM,SIGINT' : ending.signal,
      ...(isSecure && { SITE_CERT: siteFiles.cert, SITE_KEY: siteFiles.key, SITE_PROTOCOL: protocol }),
    };
    const preload = isSecure && { NODE_OPTIONS: `--require ${JSON.stringify(fileOf('secure.cjs'))}` };
    if (nodes === null) return new Site(await startAlone(fileOf('app.cjs'), { env: { ...env, ...preload } }), protocol);
    const flags = [
      ...['--health-path', healthPath, '--stop-timeout', '2m', '--kill-timeout', '1m'],
      // Takes the exemption from loopback, so that all clients count as one office.
      ...['--shared-addresses', 'linklocal'],
      ...(isSecure ? ['--tls-cert', siteFiles.cert, '--tls-key', siteFiles.key] : []),
      ...(protocol === 'HTTP/2' ? ['--http2'] : []),
    ];
    return new Site(await startLimpet(lane, fileOf('app.cjs'), { env, nodes, flags }), protocol);
  }

  private constructor(host: Host, protocol: Protocol) {
    this.host = host;
    this.protocol = protocol;
    mkdirSync(join(host.folder, 'gates'));
    this.#journalFile = openSync(join(host.folder, 'journal'), 'a+');
  }

  get journal(): readonly JournalEntry[] {
    this.#readJournal();
    return this.#journal;
  }

  #readJournal(): void {
    const lines = (this.#unread + readFileSync(this.#journalFile, 'utf8')).split('\n');
    this.#unread = lines.pop() ?? '';
    for (const line of lines) {
      const entry: JournalEntry = JSON.parse(line);
      this.#journal.push(entry);
      this.#seen.add(`${entry.id} ${entry.event}`);
    }
  }

  async sees(id: string, event: string): Promise<void> {
    await this.until(() => this.#seen.has(`${id} ${event}`), `"${event}" of ${id} in the app`);
  }

  async until(condition: () => unknown, what: string): Promise<void> {
    await waitUntil(condition, { what });
  }

  /** The process that has written this line. */
  pidOf(id: string, event: string): number {
    const entry = this.journal.find((one) => one.id === id && one.event === event);
    if (entry === undefined) throw new Error(`the app has not seen "${event}" of ${id}`);
    return entry.pid;
  }

  /** Lets the app go on with what waits for this gate. */
  open(gate: string): void {
    writeFileSync(join(this.host.folder, 'gates', gate), '');
  }

  connect(): Promise<ClientConnection> {
    return openConnection(this.host.port, this.protocol);
  }

  /** Resolves when the balancer has had two turns, so that a busy machine cannot keep from it what has been sent. */
  async letBalancerRun(): Promise<void> {
    if (this.host.cluster === null) return;
    this.#toBalancer ??= this.connect();
    const connection = await this.#toBalancer;
    const ask = (): Incoming =>
      connection.send({ method: 'GET', path: healthPath, headers: {}, body: Buffer.alloc(0), isOpen: false });
    for (let turn = 0; turn < 2; turn++) {
      const incoming = ask();
      await this.until(() => incoming.state !== 'open', 'the balancer');
    }
  }

  close(): void {
    killAll(this.host.cluster?.pids() ?? []);
    this.host.process.kill('SIGKILL');
    clearInterval(this.#reader);
    closeSync(this.#journalFile);
  }
}
