import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { attempt, type ProcessUsage } from '@limpet/core';
import { platform } from './platform.ts';
import { readOrNull } from './resources.ts';

/** What the processes of a group use together. Memory that they share counts for each of them. */
export type GroupUsage = Pick<ProcessUsage, 'cpuMs' | 'memoryBytes'>;

interface GroupMember {
  readonly pid: number;
  /** With that of the children which it has waited for. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  readonly commandLine: string;
  /** It has left the group, and is known by its mark. */
  readonly hasLeft?: boolean;
}

/** The variable by which the descendants of a command are known after they have left its group, as daemons do. */
export const groupMarkName = 'LIMPET_PROCESS_GROUP';

const pollMs = 10;
/** The kernel may take a moment to free a large heap. A process that is stuck in it for longer is not waited for. */
const killedMsMax = 5_000;
/** USER_HZ is 100 on every architecture that Node runs on. */
const tickMs = 10;

/** These pass SIGTERM and SIGINT on to their script, and end with it. npm replaces its command line with `npm start`. */
const runnerPattern = /^(?:\S*node )?(?:\S*\/)?(?:npm|pnpm|yarn)(?:-cli|-[\d.]+)?(?:\.c?js)?(?: |$)/;

/** The living processes of a process group, without the process that asks. Its leader may have ended. */
export class ProcessGroup {
  readonly #id: number;
  readonly #mark: string | undefined;
  /** Processes that were in other groups at the last measurement, and need not be read again. */
  #outsiders: ReadonlySet<number> = new Set();
  #lastCpuMs = 0;
  #cpuMs = 0;

  /** `id`: the pid of its leader. `mark`: processes with this value of `groupMarkName` belong to it too, where there is /proc. */
  constructor(id: number, mark?: string) {
    // To `kill`, the groups 0 and 1 mean this process's group and all processes.
    if (!Number.isInteger(id) || id <= 1) throw new Error(`broken invariant: ${id} is no process group`);
    this.#id = id;
    this.#mark = mark;
  }

  get pids(): readonly number[] {
    return this.#read().members.map(({ pid }) => pid);
  }

  /** Whether a process has its mark. Without a leader, only that shows that the id has not gone to another group. */
  get isMarked(): boolean {
    return this.pids.some((pid) => hasMark(pid, this.#mark));
  }

  /** Sends the signal to every process. */
  signal(signal: NodeJS.Signals): void {
    const isOwn = this.#id === process.pid;
    if (!isOwn) send(-this.#id, signal);
    if (!isOwn && this.#mark === undefined) return;
    for (const { pid, hasLeft } of this.#read().members) if (isOwn || hasLeft) send(pid, signal);
  }

  /** Sends the signal so that a program below `npm start` gets it once, and not from npm too. */
  askToEnd(signal: NodeJS.Signals): void {
    const { members } = this.#read();
    const programs = members.filter(({ commandLine }) => !runnerPattern.test(commandLine));
    if (programs.length === members.length || programs.length === 0) this.signal(signal);
    else for (const { pid } of programs) send(pid, signal);
  }

  /** Resolves with true when no process is left, or with false after `limitMs`. */
  async untilEmpty(limitMs: number): Promise<boolean> {
    const untilMs = performance.now() + limitMs;
    for (let outsiders: ReadonlySet<number> = new Set(); ; await sleep(pollMs)) {
      const found = this.#read(outsiders);
      if (found.members.length === 0) return true;
      if (performance.now() >= untilMs) return false;
      outsiders = found.outsiders;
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
   * Asks all to end, and kills what is left after `limitMs`. Resolves when all have gone, with false if it had to kill. `signal` is null if
   * they have been asked before: a second signal makes many programs exit at once.
   */
  async end(signal: NodeJS.Signals | null, limitMs: number): Promise<boolean> {
    if (signal !== null) this.askToEnd(signal);
    if (await this.untilEmpty(limitMs)) return true;
    await this.kill();
    return false;
  }

  /** The CPU time never falls, although a process whose parent has ended takes its own along. */
  measure(): GroupUsage {
    const { members, outsiders } = this.#read(this.#outsiders);
    this.#outsiders = outsiders;
    const cpuMs = members.reduce((sum, member) => sum + member.cpuMs, 0);
    this.#cpuMs += Math.max(0, cpuMs - this.#lastCpuMs);
    this.#lastCpuMs = cpuMs;
    return { cpuMs: this.#cpuMs, memoryBytes: members.reduce((sum, member) => sum + member.memoryBytes, 0) };
  }

  #read(known: ReadonlySet<number> = new Set()): { members: readonly GroupMember[]; outsiders: ReadonlySet<number> } {
    const members: GroupMember[] = [];
    const outsiders = new Set<number>();
    // This test is quick, but it counts zombies, which stay for ever in a container that has no init.
    if (this.#mark === undefined && !send(-this.#id, 0)) return { members, outsiders };
    if (!platform.hasProc) return { members: askPs(this.#id), outsiders };
    for (const pid of attempt(() => readdirSync('/proc'), []).map(Number)) {
      if (!Number.isInteger(pid) || pid === process.pid) continue;
      const member = known.has(pid) ? 'outside' : readMember(pid, this.#id, this.#mark);
      if (member === 'outside') outsiders.add(pid);
      else if (member !== 'gone') members.push(member);
    }
    return { members, outsiders };
  }
}

const send = (target: number, signal: NodeJS.Signals | 0): boolean =>
  attempt(() => process.kill(target, signal), false);

const hasMark = (pid: number, mark: string | undefined): boolean =>
  mark !== undefined && readOrNull(`/proc/${pid}/environ`)?.includes(`${groupMarkName}=${mark}\0`) === true;

function readMember(pid: number, group: number, mark: string | undefined): GroupMember | 'outside' | 'gone' {
  const stat = readOrNull(`/proc/${pid}/stat`);
  if (stat === null) return 'gone';
  // The command's name, which is field 2 of proc(5), may hold blanks and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number): number => Number(fields[number - 3]);
  const hasLeft = field(5) !== group;
  if (hasLeft && !hasMark(pid, mark)) return 'outside';
  // The first thread is a zombie while the others still hold the process's files and ports.
  if (/[ZX]/i.test(fields[0] ?? '') && field(20) <= 1) return 'gone';
  return {
    pid,
    hasLeft,
    cpuMs: (field(14) + field(15) + field(16) + field(17)) * tickMs,
    memoryBytes: Number(/^VmRSS:\s+(\d+)/m.exec(readOrNull(`/proc/${pid}/status`) ?? '')?.[1] ?? 0) * 1024,
    commandLine: (readOrNull(`/proc/${pid}/cmdline`) ?? '').replaceAll('\0', ' '),
  };
}

function askPs(group: number): readonly GroupMember[] {
  const columns = ['pid', 'pgid', 'state', 'rss', 'time', 'command'].flatMap((name) => ['-o', `${name}=`]);
  const ps = spawnSync('/bin/ps', ['-A', ...columns], { env: { LC_ALL: 'C' }, encoding: 'latin1' });
  return (ps.stdout ?? '').split('\n').flatMap((line) => {
    const [id, pgid, state = '', kib, time = '', ...words] = line.trim().split(/\s+/);
    const pid = Number(id);
    if (Number(pgid) !== group || state.startsWith('Z') || pid === process.pid || pid === ps.pid) return [];
    const seconds = time.split(':').reduce((sum, part) => sum * 60 + (Number(part) || 0), 0);
    return [{ pid, cpuMs: seconds * 1_000, memoryBytes: Number(kib) * 1024, commandLine: words.join(' ') }];
  });
}
