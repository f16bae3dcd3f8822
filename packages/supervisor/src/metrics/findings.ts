import { rmSync } from 'node:fs';
import type { Config } from '@limpet/config';
import { type AppSessions, attempt, type LimitRefusal, Repository, worstOf } from '@limpet/core';
import type { WorkerStats } from '../base/control-server.ts';
import { readJson, replaceFile } from '../base/files.ts';

const otherSecrets: AppSessions = {
  keptIn: 'memory',
  warning:
    'the workers of the app sign their session cookies with different secrets, so users are signed out when their node dies or restarts, or their session moves. Give the app a fixed secret; to change it, list the old one after the new one',
};

type SecretsReport = Pick<AppSessions, 'secrets'>;

/** Whether a worker rejects a cookie of the first one that has it, as when the app draws its secret at each start. */
function hasOtherSecrets(reports: readonly SecretsReport[]): boolean {
  const first = new Map<string, readonly string[]>();
  for (const [cookie, digests] of reports.flatMap(({ secrets = [] }) => secrets)) {
    const known = first.getOrInsert(cookie, digests);
    if (!digests.some((digest) => known.includes(digest))) return true;
  }
  return false;
}

/** Where the app keeps its sessions, from the reports of its workers. */
export class AppSessionsWatch {
  readonly #warn: (message: string) => void;
  /** A new worker of an app that shows its sessions only in its responses knows nothing of them yet. */
  #last: AppSessions | null = null;
  readonly #warned = new Set<AppSessions['keptIn']>();
  /** A single worker is compared with its predecessor, whose digests are in this file, also after a stop. */
  readonly #secretsFile: string;
  #only: { readonly worker: object; readonly former: SecretsReport; saved: string } | null = null;

  constructor(warn: (message: string) => void, secretsFile: string) {
    this.#warn = warn;
    this.#secretsFile = secretsFile;
  }

  /** Warns once of each kind of risk, and again if it comes back after all workers were free of it. */
  record(workers: readonly { readonly stats: WorkerStats }[]): void {
    const reports = workers.flatMap(({ stats }) => stats.appSessions ?? []);
    const compared = [this.#swapSecrets(workers), ...reports];
    const worst = worstOf([...reports, hasOtherSecrets(compared) ? otherSecrets : null]);
    if (worst === null) return;
    const found = { keptIn: worst.keptIn, warning: worst.warning };
    const isKnownToAll = workers.every(({ stats }) => stats.appSessions !== undefined);
    if (isKnownToAll || worstOf([found, this.#last]) === found) this.#last = found;
    if (this.#last?.warning === null) this.#warned.clear();
    if (found.warning === null || this.#warned.has(found.keptIn)) return;
    this.#warned.add(found.keptIn);
    this.#warn(found.warning);
  }

  /** Saves the digests of the only worker, and returns those of its predecessor. Several workers are compared with each other. */
  #swapSecrets([worker, ...others]: readonly { readonly stats: WorkerStats }[]): SecretsReport {
    const secrets = worker?.stats.appSessions?.secrets ?? [];
    if (worker === undefined || secrets.length === 0) return {};
    if (others.length > 0) {
      if (this.#only !== null) attempt(() => rmSync(this.#secretsFile), null);
      this.#only = null;
      return {};
    }
    if (this.#only?.worker !== worker) {
      const former = attempt(() => [...new Map<string, string[]>(readJson(this.#secretsFile) as [])], []);
      this.#only = { worker, former: { secrets: former.filter(([, digests]) => Array.isArray(digests)) }, saved: '' };
    }
    const text = JSON.stringify(secrets);
    if (text !== this.#only.saved) attempt(() => replaceFile(this.#secretsFile, text, false), null);
    this.#only.saved = text;
    return this.#only.former;
  }

  /** Null while the app has shown no sessions. */
  get current(): AppSessions | null {
    return this.#last;
  }
}

/** Lines that are remembered as warned of. Some have the name of a file. */
const warnedMax = 200;

interface MemorySources {
  readonly workers: { readonly all: readonly { readonly stats: WorkerStats }[] };
  readonly desired: {
    readonly now: {
      readonly versions: readonly { readonly name: string; readonly nodes: readonly string[] }[];
      readonly rollout: { readonly from: string } | null;
    };
  };
}

/** What the app keeps in each process beside its sessions, from the reports of its workers. */
export class AppMemoryWatch {
  readonly #sources: MemorySources;
  readonly #told = new Set<string>();

  constructor(sources: MemorySources) {
    this.#sources = sources;
  }

  /** One line for each finding that matters with this number of nodes. The version that a deploy is replacing does not count. */
  get current(): readonly string[] {
    const { versions, rollout } = this.#sources.desired.now;
    const isSeveral = versions.flatMap(({ name, nodes }) => (name === rollout?.from ? [] : nodes)).length > 1;
    const found = this.#sources.workers.all.flatMap(({ stats }) => stats.appMemory ?? []);
    const lines = found.flatMap(({ text, withOneNode }) => (isSeveral || withOneNode ? text : []));
    return [...new Set(lines)];
  }

  /** The lines that no earlier call has returned. */
  takeNews(): readonly string[] {
    const news = this.#told.size < warnedMax ? this.current.filter((line) => !this.#told.has(line)) : [];
    for (const line of news) this.#told.add(line);
    return news;
  }
}

/** A node that has refused no session for this long counts as having room again: its next refusal is reported. */
const quietMs = 10 * 60_000;

interface Refusals {
  readonly incarnation: number;
  readonly count: number;
  readonly atMs: number;
  readonly why: string;
}

/** Detects nodes that refuse new sessions with a 503 because they are full. Warns once, not for each node and request. */
export class FullNodes {
  readonly #options: Pick<Config, 'sessionLimits' | 'store'>;
  readonly #report: (message: string) => void;
  readonly #nodes = new Map<string, Refusals>();
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  /** `options` is read on each use, because a reload changes it. */
  constructor(options: Pick<Config, 'sessionLimits' | 'store'>, report: (message: string) => void) {
    this.#options = options;
    this.#report = report;
  }

  record(node: string, incarnation: number, { work, primary }: WorkerStats, nowMs: number): void {
    const count = work?.refused ?? 0;
    const before = this.#nodes.get(node);
    const known = before?.incarnation === incarnation ? before.count : 0;
    if (count <= known) return;
    const why = `it has refused new sessions: ${this.#whyFull(primary)}`;
    this.#nodes.set(node, { incarnation, count, atMs: nowMs, why });
    const isNews = nowMs - this.#reportedAtMs >= quietMs;
    this.#reportedAtMs = nowMs;
    if (isNews) this.#report(`${node} is full, new users get 503; ${why}`);
  }

  /** Null: it has room, as far as is known. */
  whyOf(node: string, nowMs: number): string | null {
    const found = this.#nodes.get(node);
    return found === undefined || nowMs - found.atMs >= quietMs ? null : found.why;
  }

  #whyFull(sessions: number): string {
    const { sessionLimits, store } = this.#options;
    const { nodeSessions, nodeBytes } = sessionLimits;
    const remedy = 'add nodes or raise the limit';
    if (store instanceof Repository)
      return `the sessions waiting to be written to ${store} have reached --node-sessions`;
    return sessions >= nodeSessions
      ? `--node-sessions allows ${nodeSessions}; ${remedy}`
      : `--node-session-bytes allows ${nodeBytes} bytes; ${remedy}`;
  }
}

/** The status shows a refusal for this long. */
const keepMs = 2 * 3_600_000;

/** The latest refusal by each client limit, over all balancers. The reasons are fixed texts, so their number is bounded. */
export class LimitRefusals {
  readonly #lastAt = new Map<string, number>();

  record(refusals: readonly LimitRefusal[]): void {
    for (const { reason, at } of refusals) this.#lastAt.set(reason, Math.max(at, this.#lastAt.get(reason) ?? 0));
  }

  recent(nowMs: number): readonly LimitRefusal[] {
    return [...this.#lastAt].filter(([, at]) => nowMs - at < keepMs).map(([reason, at]) => ({ reason, at }));
  }
}
