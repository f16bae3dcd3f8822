import { createHash } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import type { Welcome } from '@limpet/config';
import { parseStore, Repository } from '@limpet/core';
import { loadStores, type RedisSite } from '@limpet/session';
import type { WorkerIdentity } from '../control/identity.ts';
import { heartbeatMs, MachinePeers, type MachinePeersOptions, silentMs } from './machine-peers.ts';

const staysHere =
  'another machine shares the store, but limpet/socket.io and limpet/broadcast reach only this one: start all machines with --all-machines';

/** This worker's way to the other machines of its app. It connects to Redis when the app first needs that. */
export class SiteConnection {
  readonly #open: () => Promise<RedisSite>;
  readonly #reachesAll: boolean;
  #redis: Promise<RedisSite> | null = null;

  /** Null unless the store is Redis. */
  static of(run: WorkerIdentity, welcome: Welcome): SiteConnection | null {
    const store = parseStore(welcome.store);
    if (!(store instanceof Repository) || store.place.kind === 'memcached') return null;
    const open = async () =>
      (await loadStores()).openSite(store.place, { machine: nameMachine(run), keys: welcome.macKeys });
    return new SiteConnection(open, welcome.allMachines);
  }

  private constructor(open: () => Promise<RedisSite>, reachesAll: boolean) {
    this.#open = open;
    this.#reachesAll = reachesAll;
  }

  get #connected(): Promise<RedisSite> {
    this.#redis ??= this.#open();
    return this.#redis;
  }

  async claim(job: string, holdMs: number): Promise<boolean> {
    return (await this.#connected).claim(job, holdMs);
  }

  /** Call once, when the app begins to use messages. Null if they stay on this machine. */
  join(options: Omit<MachinePeersOptions, 'append'>): MachinePeers | null {
    this.#watchForMachines();
    if (!this.#reachesAll) return null;
    const peers = new MachinePeers({ ...options, append: async (bytes) => (await this.#connected).append(bytes) });
    const failed = (error: unknown): void => options.report(`messages of other machines do not arrive: ${error}`);
    this.#connected.then((redis) => redis.read((bytes) => peers.receive(bytes), failed)).catch(failed);
    peers.beat();
    setInterval(() => peers.beat(), heartbeatMs).unref();
    return peers;
  }

  /** Also runs with --all-machines, so that a machine without it notices this one. */
  #watchForMachines(): void {
    // The first visit may find the last one of this machine's former start.
    let [isFirst, maySay] = [true, !this.#reachesAll];
    const visit = async (): Promise<void> => {
      if (process.env.NODE_APP_INSTANCE !== '0') return;
      const isShared = (await (await this.#connected).visit(silentMs)) && !isFirst;
      if (isShared && maySay) process.stderr.write(`limpet: ${staysHere}\n`);
      [isFirst, maySay] = [false, maySay && !isShared];
    };
    const tryVisit = (): void => void visit().catch(() => {});
    tryVisit();
    setInterval(tryVisit, heartbeatMs).unref();
  }
}

/** Clones of a virtual machine, and containers, may have the same host name and paths. */
function nameMachine({ sockets }: WorkerIdentity): string {
  const hash = createHash('sha256').update(`${hostname()} ${sockets}`);
  try {
    hash.update(readFileSync('/proc/sys/kernel/random/boot_id')).update(readlinkSync('/proc/self/ns/pid'));
  } catch {
    // Only Linux has them.
  }
  return hash.digest('base64url').slice(0, 16);
}
