import { createConnection, isIP } from 'node:net';
import type { CandidateAddress } from '@limpet/core';
import {
  formatUpstream,
  type UpstreamCandidate,
  type UpstreamPlan,
  type UpstreamReport,
  type UpstreamState,
  upstreamOriginOf,
  upstreamSocketOf,
  usersReportedMax,
} from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import { tagOf } from '../affinity/pin-cookie.ts';
import type { ConnectionBudget } from '../limits/concurrency.ts';
import { isLocalExhaustion } from '../limits/concurrency.ts';
import { externalConnectMs, externalIdleMs, portProbeMs } from '../limits/limits.ts';
import type { TlsVerification } from '../upstream/endpoint.ts';
import { connectOptionsOf } from '../upstream/endpoint.ts';
import { UpstreamConnections } from '../upstream/upstream-connections.ts';

const isFull = (address: UpstreamAddress): boolean => address.isFull;

/** An upstream of a pool, as this balancer sees it. */
export class PoolUpstream implements UpstreamCandidate {
  readonly name: string;
  /** With the name of its pool, as in logs and metrics. */
  readonly fullName: string;
  weight: number;
  readonly #configuredWeight: number;
  readonly isBackup: boolean;
  readonly stats = new UpstreamStats();
  /** Requests and tunnels that this balancer has there. */
  inFlight = 0;
  readonly #connectOptions: UpstreamConnectOptions;
  /** By host and port. */
  readonly #addresses = new Map<string, UpstreamAddress>();
  addresses: readonly UpstreamAddress[] = [];
  #state: UpstreamState | null = null;
  #reportedInFlight = 0;

  constructor(
    pool: string,
    { name, url, weight, isBackup = false }: UpstreamPlan,
    verification: TlsVerification,
    budget: ConnectionBudget,
  ) {
    const { protocol, hostname, host } = new URL(upstreamOriginOf(url));
    this.name = name;
    this.fullName = formatUpstream(pool, name);
    this.weight = weight;
    this.#configuredWeight = weight;
    this.isBackup = isBackup;
    this.#connectOptions = {
      protocol: protocol === 'https:' ? 'https:' : 'http:',
      host: hostname,
      urlHost: host,
      verification,
      budget,
    };
    // Until the supervisor sends its addresses the name is resolved with each connection.
    this.#setAddresses([upstreamSocketOf(url) === null ? host : url]);
  }

  get tunnels(): number {
    let tunnels = 0;
    for (const address of this.#addresses.values()) tunnels += address.tunnels;
    return tunnels;
  }

  get mode(): UpstreamCandidate['mode'] {
    return this.#state?.mode ?? 'serve';
  }

  get health(): UpstreamCandidate['health'] {
    return this.#state?.health ?? 'up';
  }

  /** This upstream as if it were healthy. */
  get asUp(): UpstreamCandidate {
    const { name, weight, isBackup, mode, warmth, inFlight, isFull, addresses } = this;
    return { name, weight, isBackup, mode, health: 'up', warmth, inFlight, isFull, addresses };
  }

  get warmth(): number {
    return this.#state?.warmth ?? 1;
  }

  get isFull(): boolean {
    const places = this.#state?.places ?? Number.POSITIVE_INFINITY;
    return this.inFlight >= places || this.addresses.every(isFull);
  }

  applyState(state: UpstreamState): void {
    this.#state = state;
    this.weight = state.weight ?? this.#configuredWeight;
    if (state.addresses.length > 0) this.#setAddresses(state.addresses);
  }

  /** Returns null if nothing has changed since the last report. */
  report(pool: string): UpstreamReport | null {
    const { name, inFlight } = this;
    if (!this.stats.hasChanged && inFlight === this.#reportedInFlight) return null;
    this.#reportedInFlight = inFlight;
    return { pool, name, inFlight, ...this.stats.drain() };
  }

  close(): void {
    this.#setAddresses([]);
  }

  async destroy(): Promise<void> {
    await Promise.all(this.addresses.map((address) => address.destroy()));
  }

  #setAddresses(addresses: readonly string[]): void {
    for (const [address, connections] of this.#addresses) {
      if (addresses.includes(address)) continue;
      this.#addresses.delete(address);
      connections.close();
    }
    for (const address of addresses) {
      if (!this.#addresses.has(address))
        this.#addresses.set(address, new UpstreamAddress(this.#connectOptions, address));
    }
    this.addresses = [...this.#addresses.values()];
  }
}

type UpstreamCounts = Pick<UpstreamReport, 'served' | 'errors' | 'refused' | 'broken' | 'late'>;

/** An upstream's counters since the last report. */
class UpstreamStats {
  #counts = noCounts();
  #users = new Set<number>();
  #statusClasses = [0, 0, 0, 0, 0];
  #failure: string | null = null;
  #moved = 0;
  #failedInRow = 0;
  #hasChanged = false;

  /** `user` identifies the client, if known. */
  countResponse(status: number, user: number | null): void {
    this.#count(status < 500 ? 'served' : 'errors');
    const at = Math.min(4, Math.floor(status / 100) - 1);
    this.#statusClasses[at] = (this.#statusClasses[at] ?? 0) + 1;
    if (user !== null && this.#users.size < usersReportedMax) this.#users.add(user);
  }

  countFailure(how: 'refused' | 'broken' | 'late', reason: string): void {
    this.#failure = reason;
    this.#count(how);
  }

  /** Counts an affinity miss. */
  countMiss(): void {
    this.#moved += 1;
    this.#hasChanged = true;
  }

  /** Whether there is anything to report. */
  get hasChanged(): boolean {
    return this.#hasChanged;
  }

  drain(): Omit<UpstreamReport, 'pool' | 'name' | 'inFlight'> {
    const reported = {
      ...this.#counts,
      failedInRow: this.#failedInRow,
      moved: this.#moved,
      users: [...this.#users],
      statusClasses: this.#statusClasses,
      ...(this.#failure !== null && { failure: this.#failure }),
    };
    this.#statusClasses = [0, 0, 0, 0, 0];
    this.#failure = null;
    this.#counts = noCounts();
    this.#users = new Set();
    this.#moved = 0;
    this.#hasChanged = false;
    return reported;
  }

  #count(what: keyof UpstreamCounts): void {
    this.#counts[what] += 1;
    this.#failedInRow = what === 'served' ? 0 : this.#failedInRow + 1;
    this.#hasChanged = true;
  }
}

const noCounts = (): { -readonly [Key in keyof UpstreamCounts]: number } => ({
  served: 0,
  errors: 0,
  refused: 0,
  broken: 0,
  late: 0,
});

/** What all connections to an upstream have in common. */
interface UpstreamConnectOptions {
  readonly protocol: 'http:' | 'https:';
  /** The host in the URL. The certificate must match it, whichever address it resolves to. */
  readonly host: string;
  /** The host in the URL with its port, unless that is the default. */
  readonly urlHost: string;
  readonly verification: TlsVerification;
  /** Limits all upstream connections of this process. */
  readonly budget: ConnectionBudget;
}

/** One address of an upstream, and the connections there. */
export class UpstreamAddress extends UpstreamConnections implements CandidateAddress {
  readonly tag: number;
  readonly urlHost: string;
  /** Hosts with ports by which the server may name itself in a redirect. */
  readonly hosts: readonly string[];
  /** Requests that have timed out since its last response. */
  timeoutsInRow = 0;
  #probe: Promise<boolean> | null = null;

  /** `address`: a host and a port, `10.0.0.7:8080`, `[::1]:8080`; or `unix:/run/app.sock`. */
  constructor({ protocol, host, urlHost, verification, budget }: UpstreamConnectOptions, address: string) {
    const socketPath = upstreamSocketOf(address);
    const origin = new URL(`${protocol}//${socketPath === null ? address : host}`);
    // undici and Node default to the Host header, which would let the client choose the name that the certificate must match.
    const servername = host.startsWith('[') || isIP(host) !== 0 ? '' : host;
    const tls = protocol === 'https:' ? { ...verification, servername } : null;
    super({ origin, socketPath, tls, connectMs: externalConnectMs, idleMs: externalIdleMs, isExternal: true }, budget);
    this.tag = tagOf(address);
    this.urlHost = urlHost;
    this.hosts = socketPath === null ? [urlHost, address] : [];
  }

  /**
   * Whether a new connection is refused, or is closed before anything was sent, as a port forwarder does when its target is gone.
   * Concurrent callers share one connection.
   */
  isPortClosed(): Promise<boolean> {
    this.#probe ??= new Promise((resolve) => {
      const socket = createConnection(connectOptionsOf(this.endpoint));
      const conclude = (isClosed: boolean): void => {
        timer.clear();
        socket.destroy();
        this.#probe = null;
        resolve(isClosed);
      };
      const timer = new InputTimeout(() => conclude(false), portProbeMs);
      socket.on('error', (error: NodeJS.ErrnoException) => conclude(!isLocalExhaustion(error.code)));
      socket.on('end', () => conclude(true)).resume();
    });
    return this.#probe;
  }
}
