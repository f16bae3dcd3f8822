import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessUsage } from '@limpet/core';
import { platform } from './platform.ts';
import { readProcLink, readProcList } from './proc.ts';
import { sendSignal } from './process-control.ts';
import { currentScan, nextScan, type ProcessScan } from './process-scan.ts';
import { readOrNull } from './resources.ts';

/** What the processes of a group use together. Memory that they share counts for each of them. */
export type GroupUsage = Pick<ProcessUsage, 'cpuMs' | 'memoryBytes'>;

interface GroupMember {
  readonly pid: number;
  /** Tells it from a later process with its pid. */
  readonly key: string;
  readonly parent: number;
  readonly group: number;
  /** In clock ticks since boot; 0 without /proc. */
  readonly startTicks: number;
  /** With that of the children which it has waited for. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  readonly commandLine: string;
}

export interface EndOptions {
  /**
   * Signals only the programs at the top, and a child once it has outlived its parent, so that a pool finishes its task. It does not suit
   * work that is aborted, because a child would take the exit of its parent for the end of its input. It has no effect on SIGINT, which a
   * shell ignores while it waits.
   */
  readonly isTopFirst?: boolean;
  /** Another process has sent the signal already, and a second one makes many programs exit at once. */
  readonly wasAsked?: boolean;
}

/** The variable by which the descendants of a command are known after they have left its group, as daemons do. */
export const groupMarkName = 'LIMPET_PROCESS_GROUP';

/** A value of `groupMarkName`. For a program that runs without that variable, it is a test that recognises its descendants. */
type Mark = string | ((pid: number) => boolean);

const pollMs = 10;
/** The time to save for a process that gets its signal only when the limit is over. */
const lateMs = 1_000;
/** The kernel may take a moment to free a large heap. A process that is stuck in it for longer is not waited for. */
const killedMsMax = 5_000;

/**
 * These end with their child, and would pass a signal on a second time, or to its whole pool. npm replaces its command line with
 * `npm start`.
 */
const runnerPattern = /^(?:\S*node )?(?:\S*\/)?(?:npm|pnpm|yarn|timeout)(?:-cli|-[\d.]+)?(?:\.[cm]?js)?(?: |$)/;
/** A shell passes no signal on. It needs one itself, or it would go on with its next command. */
const shellPattern = /^(?:\S*\/)?(?:a|ba|da|z)?sh(?: |$)/;
const teePattern = /^(?:\S*\/)?tee(?: |$)/;

/**
 * The living processes of a process group, without the process that asks. Its leader may have ended. With a mark, and where there is /proc,
 * it also has the processes with that mark, and the descendants of all.
 */
export class ProcessGroup {
  readonly #id: number | null;
  readonly #mark: Mark | undefined;
  readonly #otherMarks: readonly string[];
  /** Processes that were no members at the last look. Only a look that must miss none reads them again. */
  #outsiders: ReadonlySet<number> = new Set();
  /** The members at the last look. php-fpm leaves the group and overwrites its variables, so nothing shows it once its parent has ended. */
  #known: ReadonlySet<string> = new Set();
  /** Null until it is asked to end. */
  #signal: NodeJS.Signals | null = null;
  readonly #signalled = new Set<string>();
  /** For each member that was seen since then, the process whose end it waits for, if there is one. Both are keys. */
  readonly #owners = new Map<string, string | undefined>();
  #lastCpuMs = 0;
  #cpuMs = 0;

  /**
   * `id`: the pid of its leader, or null to go by the mark alone. The mark `a` includes `a/1` and `a/2`,
   * unless they are among `otherMarks`.
   */
  constructor(id: number | null, mark?: Mark, otherMarks: readonly string[] = []) {
    // To `kill`, the groups 0 and 1 mean this process's group and all processes.
    if (id !== null && !(Number.isInteger(id) && id > 1))
      throw new Error(`broken invariant: ${id} is no process group`);
    this.#id = id;
    this.#mark = mark;
    this.#otherMarks = otherMarks;
  }

  get pids(): readonly number[] {
    return this.#read().map(({ pid }) => pid);
  }

  /** Whether a process has its mark. Without a leader, only that shows that the id has not gone to another group. */
  get isMarked(): boolean {
    const scan = currentScan();
    return this.#read(scan).some(({ pid }) => this.#hasMark(scan, pid));
  }

  /** Sends the signal to every process. */
  signal(signal: NodeJS.Signals): void {
    const id = this.#id === process.pid ? null : this.#id;
    // Read first, because a descendant is known by its living parent.
    const others = id !== null && this.#mark === undefined ? [] : this.#read().filter(({ group }) => group !== id);
    if (id !== null) sendSignal(-id, signal);
    for (const { pid } of others) sendSignal(pid, signal);
  }

  /** Sends the signal once to each process, except to a runner, to `tee`, and to what a process starts after its own signal. */
  #askToEnd(signal: NodeJS.Signals, { isTopFirst = false, wasAsked = false }: EndOptions): void {
    if (this.#signal !== null) return;
    this.#signal = signal;
    const members = this.#read();
    const due =
      isTopFirst && signal !== 'SIGINT' ? this.#findDue(members) : members.filter((one) => !endsWithInput(one));
    if (wasAsked) for (const { key } of due) this.#signalled.add(key);
    else this.#ask(due, members);
  }

  /**
   * The programs at the top whose owners have ended. The owner is the nearest program above, even if a shell between them dies, because that
   * program may have passed the signal on. A shell that has had the signal owns what it starts afterwards, which is the work of its trap.
   */
  #findDue(members: readonly GroupMember[]): readonly GroupMember[] {
    const findOwner = ({ parent }: GroupMember): string | undefined => {
      const above = members.find(({ pid }) => pid === parent);
      return above && isWrapper(above) && !this.#signalled.has(above.key) ? findOwner(above) : above?.key;
    };
    for (const member of members) this.#owners.getOrInsertComputed(member.key, () => findOwner(member));
    return findTop(members).filter(({ key }) => !members.some((other) => other.key === this.#owners.get(key)));
  }

  /** Signals those of `due` that have had no signal, and returns whether there were any. */
  #ask(due: readonly GroupMember[], members: readonly GroupMember[]): boolean {
    const endsWithChild = ({ pid, commandLine }: GroupMember): boolean =>
      runnerPattern.test(commandLine) && members.some(({ parent }) => parent === pid);
    const fresh = due.filter((member) => !this.#signalled.has(member.key) && !endsWithChild(member));
    if (this.#signal === null) return false;
    for (const { key } of fresh) this.#signalled.add(key);
    for (const target of this.#findTargets(fresh, members)) sendSignal(target, this.#signal);
    return fresh.length > 0;
  }

  /** The arguments of `kill` for these members, in an order in which none sees another exit before it has the signal itself. */
  #findTargets(due: readonly GroupMember[], members: readonly GroupMember[]): readonly number[] {
    // A shell must not go on after its child has exited, and the later programs of a pipeline must not take a partial input for complete.
    const ordered = due.toSorted(
      (a, b) => Number(isWrapper(b)) - Number(isWrapper(a)) || b.startTicks - a.startTicks || b.pid - a.pid,
    );
    const id = this.#id;
    // The kernel signals a whole group in one step.
    const isWhole = id !== null && id !== process.pid && due.length === members.length;
    return isWhole && due.every(({ group }) => group === id) ? [-id] : ordered.map(({ pid }) => pid);
  }

  /** Resolves with true when no process is left, or with false after `limitMs`. */
  async untilEmpty(limitMs: number): Promise<boolean> {
    const untilMs = performance.now() + limitMs;
    for (; ; await sleep(pollMs)) {
      const quick = this.#read(await nextScan(), this.#outsiders);
      // The last one may have forked and ended between the listing and its reading.
      const members = quick.length > 0 ? quick : this.#read(await nextScan());
      if (members.length === 0) return true;
      if (this.#signal !== null) this.#ask(this.#findDue(members), members);
      if (performance.now() >= untilMs) return false;
    }
  }

  /** Sends SIGKILL at once, and resolves when all have gone. */
  async kill(): Promise<void> {
    const untilMs = performance.now() + killedMsMax;
    // Again and again, because a process that is signalled by its pid may just have forked.
    do this.signal('SIGKILL');
    while (!(await this.untilEmpty(10 * pollMs)) && performance.now() < untilMs);
  }

  /**
   * Asks all to end. After `limitMs`, those that have had no signal get it and a second, and the rest is killed. Resolves
   * when all have gone, with false if that took longer than `limitMs`.
   */
  async end(signal: NodeJS.Signals, limitMs: number, options: EndOptions = {}): Promise<boolean> {
    this.#askToEnd(signal, options);
    if (await this.untilEmpty(limitMs)) return true;
    const members = this.#read(await nextScan());
    if (this.#ask(members, members)) await this.untilEmpty(lateMs);
    await this.kill();
    return false;
  }

  /** The CPU time never falls, although a process whose parent has ended takes its own along. */
  measure(): GroupUsage {
    const members = this.#read(currentScan(), this.#outsiders);
    const cpuMs = members.reduce((sum, member) => sum + member.cpuMs, 0);
    this.#cpuMs += Math.max(0, cpuMs - this.#lastCpuMs);
    this.#lastCpuMs = cpuMs;
    return { cpuMs: this.#cpuMs, memoryBytes: members.reduce((sum, member) => sum + member.memoryBytes, 0) };
  }

  #hasMark(scan: ProcessScan, pid: number): boolean {
    if (typeof this.#mark !== 'string') return this.#mark?.(pid) ?? false;
    const mark = scan.variableOf(pid, groupMarkName);
    return mark !== undefined && `${mark}/`.startsWith(`${this.#mark}/`) && !this.#otherMarks.includes(mark);
  }

  #read(scan: ProcessScan = currentScan(), skipped: ReadonlySet<number> = new Set()): readonly GroupMember[] {
    const id = this.#id;
    // This test is quick, but it counts zombies, which stay for ever in a container that has no init.
    if (this.#mark === undefined && (id === null || !sendSignal(-id, 0))) return [];
    if (!platform.hasProc) return id === null ? [] : membersByPs(scan, id);
    const { pids } = scan;
    const living = pids.flatMap((pid) => (skipped.has(pid) ? [] : (scan.processOf(pid) ?? [])));
    const found = new Set(
      living.filter(({ pid, key, group }) => group === id || this.#known.has(key) || this.#hasMark(scan, pid)),
    );
    if (this.#mark !== undefined) {
      // The loop also visits what it adds.
      for (const { pid } of found) for (const other of living) if (other.parent === pid) found.add(other);
      this.#known = new Set([...found].map(({ key }) => key));
    }
    const outsiders = new Set(pids);
    for (const { pid } of found) outsiders.delete(pid);
    this.#outsiders = outsiders;
    return [...found].map(({ pid, key, parent, group, startTime, cpuMs, childrenCpuMs }) => ({
      pid,
      key,
      parent,
      group,
      startTicks: Number(startTime),
      cpuMs: cpuMs + childrenCpuMs,
      memoryBytes: Number(/^VmRSS:\s+(\d+)/m.exec(readOrNull(`/proc/${pid}/status`) ?? '')?.[1] ?? 0) * 1024,
      commandLine: readProcList(pid, 'cmdline').join(' '),
    }));
  }
}

const isWrapper = ({ commandLine }: GroupMember): boolean =>
  runnerPattern.test(commandLine) || shellPattern.test(commandLine);

/**
 * In `worker | tee log`, tee has to outlive the worker, whose next line would end it, and ends by itself. Any other reader might store a
 * partial input as if it were complete.
 */
const endsWithInput = ({ pid, commandLine }: GroupMember): boolean =>
  teePattern.test(commandLine) && readProcLink(pid, 'fd/0').startsWith('pipe:');

/** Those with only shells and runners above them. */
function findTop(members: readonly GroupMember[]): readonly GroupMember[] {
  const isTop = ({ parent }: GroupMember): boolean => {
    const above = members.find(({ pid }) => pid === parent);
    return !above || (isWrapper(above) && isTop(above));
  };
  return members.filter((member) => isTop(member) && !endsWithInput(member));
}

function membersByPs({ psRows }: ProcessScan, group: number): readonly GroupMember[] {
  return psRows.flatMap(([key = '', ppid, pgid, state = '', kib, time = '', ...words]) => {
    if (Number(pgid) !== group || state.startsWith('Z')) return [];
    const cpuMs = time.split(':').reduce((sum, part) => sum * 60 + (Number(part) || 0), 0) * 1_000;
    return {
      pid: Number(key),
      key,
      parent: Number(ppid),
      group,
      startTicks: 0,
      cpuMs,
      memoryBytes: Number(kib) * 1024,
      commandLine: words.join(' '),
    };
  });
}
