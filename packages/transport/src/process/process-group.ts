import { spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { attempt, type ProcessUsage } from '@limpet/core';
import { platform } from './platform.ts';
import { allPids, isGone, readProcLink, readProcList, readProcStat, readProcVariable } from './proc.ts';
import { readOrNull } from './resources.ts';

/** What the processes of a group use together. Memory that they share counts for each of them. */
export type GroupUsage = Pick<ProcessUsage, 'cpuMs' | 'memoryBytes'>;

interface GroupMember {
  readonly pid: number;
  /** Tells it from a later process with its pid. */
  readonly key: string;
  readonly parent: number;
  readonly group: number;
  /** With that of the children which it has waited for. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  readonly commandLine: string;
}

/** The variable by which the descendants of a command are known after they have left its group, as daemons do. */
export const groupMarkName = 'LIMPET_PROCESS_GROUP';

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
  readonly #mark: string | undefined;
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
   * `id`: the pid of its leader, or null to go by the mark alone. `mark`: a value of `groupMarkName`. The mark `a` includes `a/1` and
   * `a/2`, unless they are among `otherMarks`.
   */
  constructor(id: number | null, mark?: string, otherMarks: readonly string[] = []) {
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
    return this.pids.some((pid) => this.#hasMark(pid));
  }

  /** Sends the signal to every process. */
  signal(signal: NodeJS.Signals): void {
    const id = this.#id === process.pid ? null : this.#id;
    // Read first, because a descendant is known by its living parent.
    const others = id !== null && this.#mark === undefined ? [] : this.#read().filter(({ group }) => group !== id);
    if (id !== null) send(-id, signal);
    for (const { pid } of others) send(pid, signal);
  }

  /**
   * Sends the signal once to the programs at the top, through shells and runners. `untilEmpty` sends it to a child that has outlived its
   * parent, so a pool finishes its task. SIGINT goes to all at once, as from a terminal, because a shell ignores it while it waits.
   * `wasAsked`: another process has done this before, and a second signal makes many programs exit at once.
   */
  askToEnd(signal: NodeJS.Signals, wasAsked = false): void {
    if (this.#signal !== null) return;
    this.#signal = signal;
    const members = this.#read();
    const due = signal === 'SIGINT' ? members : this.#findDue(members);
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
    // A shell must not go on after its child's end, and the later programs of a pipeline must not take a cut input for whole.
    for (const { pid, key } of [...fresh.filter(isWrapper), ...fresh.filter((one) => !isWrapper(one)).reverse()]) {
      this.#signalled.add(key);
      send(pid, this.#signal);
    }
    return fresh.length > 0;
  }

  /** Resolves with true when no process is left, or with false after `limitMs`. */
  async untilEmpty(limitMs: number): Promise<boolean> {
    const untilMs = performance.now() + limitMs;
    for (; ; await sleep(pollMs)) {
      const quick = this.#read(this.#outsiders);
      // The last one may have forked and ended between the listing and its reading.
      const members = quick.length > 0 ? quick : this.#read();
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
   * Asks all to end, as `askToEnd` does. After `limitMs`, those that have had no signal get it and a second, and the rest is killed. Resolves
   * when all have gone, with false if that took longer than `limitMs`.
   */
  async end(signal: NodeJS.Signals, limitMs: number, wasAsked = false): Promise<boolean> {
    this.askToEnd(signal, wasAsked);
    if (await this.untilEmpty(limitMs)) return true;
    const members = this.#read();
    if (this.#ask(members, members)) await this.untilEmpty(lateMs);
    await this.kill();
    return false;
  }

  /** The CPU time never falls, although a process whose parent has ended takes its own along. */
  measure(): GroupUsage {
    const members = this.#read(this.#outsiders);
    const cpuMs = members.reduce((sum, member) => sum + member.cpuMs, 0);
    this.#cpuMs += Math.max(0, cpuMs - this.#lastCpuMs);
    this.#lastCpuMs = cpuMs;
    return { cpuMs: this.#cpuMs, memoryBytes: members.reduce((sum, member) => sum + member.memoryBytes, 0) };
  }

  #hasMark(pid: number): boolean {
    if (this.#mark === undefined) return false;
    const mark = readProcVariable(pid, groupMarkName);
    return mark !== undefined && `${mark}/`.startsWith(`${this.#mark}/`) && !this.#otherMarks.includes(mark);
  }

  #read(skipped: ReadonlySet<number> = new Set()): readonly GroupMember[] {
    const id = this.#id;
    // This test is quick, but it counts zombies, which stay for ever in a container that has no init.
    if (this.#mark === undefined && (id === null || !send(-id, 0))) return [];
    if (!platform.hasProc) return id === null ? [] : askPs(id);
    const pids = allPids().filter((pid) => pid !== process.pid);
    const living = pids.flatMap((pid) => {
      const stat = skipped.has(pid) ? null : readProcStat(pid);
      // The first thread is a zombie while the others still hold the process's files and ports.
      return stat === null || (isGone(stat) && stat.threads <= 1)
        ? []
        : { ...stat, pid, key: `${pid} ${stat.startTime}` };
    });
    const found = new Set(
      living.filter(({ pid, key, group }) => group === id || this.#known.has(key) || this.#hasMark(pid)),
    );
    if (this.#mark !== undefined) {
      // The loop also visits what it adds.
      for (const { pid } of found) for (const other of living) if (other.parent === pid) found.add(other);
      this.#known = new Set([...found].map(({ key }) => key));
    }
    const outsiders = new Set(pids);
    for (const { pid } of found) outsiders.delete(pid);
    this.#outsiders = outsiders;
    return [...found].map(({ pid, key, parent, group, cpuMs, childrenCpuMs }) => ({
      pid,
      key,
      parent,
      group,
      cpuMs: cpuMs + childrenCpuMs,
      memoryBytes: Number(/^VmRSS:\s+(\d+)/m.exec(readOrNull(`/proc/${pid}/status`) ?? '')?.[1] ?? 0) * 1024,
      commandLine: readProcList(pid, 'cmdline').join(' '),
    }));
  }
}

const send = (target: number, signal: NodeJS.Signals | 0): boolean =>
  attempt(() => process.kill(target, signal), false);

const isWrapper = ({ commandLine }: GroupMember): boolean =>
  runnerPattern.test(commandLine) || shellPattern.test(commandLine);

/**
 * Those with only shells and runners above them. In `worker | tee log`, tee has to outlive the worker, whose next line would end it,
 * and ends by itself. Any other reader might store a cut input as if it were whole.
 */
function findTop(members: readonly GroupMember[]): readonly GroupMember[] {
  const isTop = ({ parent }: GroupMember): boolean => {
    const above = members.find(({ pid }) => pid === parent);
    return !above || (isWrapper(above) && isTop(above));
  };
  const endsWithInput = ({ pid, commandLine }: GroupMember): boolean =>
    teePattern.test(commandLine) && readProcLink(pid, 'fd/0').startsWith('pipe:');
  return members.filter((member) => isTop(member) && !endsWithInput(member));
}

function askPs(group: number): readonly GroupMember[] {
  const columns = ['pid', 'ppid', 'pgid', 'state', 'rss', 'time', 'command'].flatMap((name) => ['-o', `${name}=`]);
  const ps = spawnSync('/bin/ps', ['-A', ...columns], { env: { LC_ALL: 'C' }, encoding: 'latin1' });
  return (ps.stdout ?? '').split('\n').flatMap((line) => {
    const [key = '', ppid, pgid, state = '', kib, time = '', ...words] = line.trim().split(/\s+/);
    const pid = Number(key);
    if (Number(pgid) !== group || state.startsWith('Z') || pid === process.pid || pid === ps.pid) return [];
    const cpuMs = time.split(':').reduce((sum, part) => sum * 60 + (Number(part) || 0), 0) * 1_000;
    return {
      pid,
      key,
      parent: Number(ppid),
      group,
      cpuMs,
      memoryBytes: Number(kib) * 1024,
      commandLine: words.join(' '),
    };
  });
}
