import { release } from '@limpet/core';
import { bootId, ProcessGroup, startTimeOf } from '@limpet/system';
import { readJson, saveJson } from '../base/files.ts';

/** The versions of Limpet and Node that a supervisor runs, and with which it starts its processes. */
export interface RuntimeVersions {
  readonly limpet: string;
  /** Null if an older release has not recorded it. */
  readonly node: string | null;
}

export const ownRuntime: RuntimeVersions = { limpet: release.version, node: process.versions.node };

/** `Limpet 4.0.0 on Node 26.1.0`. */
export const describeRuntime = ({ limpet, node }: RuntimeVersions): string =>
  node === null ? `Limpet ${limpet}` : `Limpet ${limpet} on Node ${node}`;

/** A process of the cluster as the run directory remembers it. */
export interface ProcessEntry {
  readonly name: string;
  /** `holder`: keeps the port open while there is no supervisor that bound it. The next supervisor finds a `job` through job-file.ts. */
  readonly role: 'worker' | 'balancer' | 'holder' | 'job';
  readonly incarnation: number;
  readonly pid: number;
  readonly startTime: string | null;
  /** The relay of `--as-is` has one: the value by which its `ProcessGroup` knows the command's processes. */
  readonly mark?: string;
  /** Milliseconds since the epoch; absent for a process that was found without its entry. */
  readonly startedAt?: number;
  /** Those of the supervisor that has started it. Only a supervisor that inherits the process writes them down. */
  readonly runtime?: RuntimeVersions;
}

export interface PreviousProcessTable {
  /** Those that still live. */
  readonly living: readonly ProcessEntry[];
  /** How often each name has been started: an incarnation is never given out twice. */
  readonly starts: ReadonlyMap<string, number>;
  /** How many of those starts belong to removed nodes that had the same name. */
  readonly retired?: ReadonlyMap<string, number>;
}

/**
 * The processes that were started and not yet proven dead, on disk so that they can be inherited or ended when their
 * supervisor is gone; and how often each has been started.
 */
export class ProcessTable {
  readonly #path: string;
  readonly #onWarning: (why: string) => void;
  readonly #entries = new Map<number, ProcessEntry>();
  readonly #starts: Map<string, number>;
  readonly #retired: Map<string, number>;

  /** `onWarning`: the table could not be written. The cluster goes on; only a later supervisor or `stop` would miss some. */
  constructor(path: string, onWarning: (why: string) => void, left: PreviousProcessTable | null = null) {
    this.#path = path;
    this.#onWarning = onWarning;
    this.#starts = new Map(left?.starts);
    this.#retired = new Map(left?.retired);
    for (const entry of left?.living ?? []) this.#entries.set(entry.pid, entry);
  }

  /** The next incarnation of this name, written before anything is started under it. */
  nextIncarnation(name: string): number {
    const incarnation = this.lastIncarnationOf(name) + 1;
    this.#starts.set(name, incarnation);
    this.#write();
    return incarnation;
  }

  /** 0 if no process has had this name. */
  lastIncarnationOf(name: string): number {
    return this.#starts.get(name) ?? 0;
  }

  /** A deploy or a scale-up reuses the names of removed nodes, and a new node must not inherit their restarts. */
  retire(name: string): void {
    this.#retired.set(name, this.#starts.get(name) ?? 0);
    this.#write();
  }

  pidsOf(name: string): readonly number[] {
    return [...this.#entries.values()].filter((entry) => entry.name === name).map(({ pid }) => pid);
  }

  restartsOf(name: string): number {
    return Math.max(0, (this.#starts.get(name) ?? 0) - (this.#retired.get(name) ?? 0) - 1);
  }

  uptimeMsOf(pid: number, nowMs: number): number | null {
    const startedAt = this.#entries.get(pid)?.startedAt;
    return typeof startedAt === 'number' ? Math.max(0, nowMs - startedAt) : null;
  }

  add(entry: ProcessEntry): void {
    this.#entries.set(entry.pid, entry);
    this.#write();
  }

  remove(pid: number): void {
    if (this.#entries.delete(pid)) this.#write();
  }

  #write(): void {
    const content = {
      boot: bootId(),
      starts: Object.fromEntries(this.#starts),
      retired: Object.fromEntries(this.#retired),
      processes: [...this.#entries.values()],
    };
    saveJson(this.#path, content, 'the process table cannot be written', this.#onWarning);
  }
}

/** Reads the table, without dead processes. Entries from before a reboot are dropped, because pids and start times repeat. */
export function readTable(path: string): PreviousProcessTable {
  const content = readJson(path);
  if (typeof content !== 'object' || content === null) return { living: [], starts: new Map() };
  const { boot, starts, retired, processes } = content as { readonly [key: string]: unknown };
  const entries = Array.isArray(processes) && boot === bootId() ? processes.filter(isEntry) : [];
  return {
    living: entries.filter(isLiving),
    starts: readCounts(starts),
    retired: readCounts(retired),
  };
}

/** What is left of the commands whose relay was killed while there was no supervisor. */
export function findAbandonedCommands(path: string): readonly ProcessGroup[] {
  const { processes } = Object(readJson(path)) as { readonly processes?: unknown };
  return (Array.isArray(processes) ? processes.filter(isEntry) : [])
    .filter(({ pid, mark }) => typeof mark === 'string' && startTimeOf(pid) === null)
    .map(({ pid, mark }) => new ProcessGroup(pid, mark))
    .filter(({ isMarked }) => isMarked);
}

/** Whether that very process lives, and not another with its pid. */
const isLiving = ({ pid, startTime }: ProcessEntry): boolean => startTime !== null && startTimeOf(pid) === startTime;

function readCounts(value: unknown): ReadonlyMap<string, number> {
  const counts = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  return new Map(counts.filter((pair): pair is [string, number] => Number.isSafeInteger(pair[1])));
}

/** The roles of the processes that connect to their supervisor. */
export const isRole = (role: unknown): role is Exclude<ProcessEntry['role'], 'job'> =>
  role === 'worker' || role === 'balancer' || role === 'holder';

function isEntry(value: unknown): value is ProcessEntry {
  if (typeof value !== 'object' || value === null) return false;
  const { name, role, incarnation, pid } = value as Partial<ProcessEntry>;
  // A pid of 0 or below would signal whole groups.
  return (
    typeof name === 'string' &&
    isRole(role) &&
    Number.isInteger(incarnation) &&
    Number.isInteger(pid) &&
    Number(pid) > 1
  );
}

/** `n1 4711, n2 4712`: for messages. */
export const namesOf = (entries: readonly Pick<ProcessEntry, 'name' | 'pid'>[]): string =>
  entries.map(({ name, pid }) => `${name} ${pid}`).join(', ');
