import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { groupMarkName, ProcessGroup } from './process-group.ts';

export interface ShellOptions extends Pick<SpawnOptions, 'stdio' | 'uid' | 'gid'> {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** With it, `new ProcessGroup(null, mark)` finds the command's processes from any process of its user. Default: a new one. */
  readonly mark?: string | undefined;
  /** Whether it leads a session, and so has no terminal and gets no Ctrl-C. Default: true. */
  readonly detached?: boolean;
  /** The program and the arguments that start the shell, such as `setpriv`. They get the shell's words. */
  readonly through?: readonly string[];
}

export interface ShellExit {
  /** As a shell reports it: after a signal, 128 plus its number. */
  readonly code: number;
  /** What has ended the shell or, to judge by the code, its last program. */
  readonly signal: NodeJS.Signals | null;
}

const signalCodeBase = 128;

export const createMark = (): string => randomBytes(12).toString('hex');

/** A line of the owner's, which /bin/sh runs: the command of `--as-is`, a job, a test. As a group, it has all processes of that line. */
export class ShellCommand extends ProcessGroup {
  readonly shell: ChildProcess;
  /** Resolves when the shell has ended, which its other processes may outlive. Rejects if it cannot be started. */
  readonly exited: Promise<ShellExit>;

  /** Starts the line. Node throws some errors of a start, such as variables that are too large. */
  constructor(line: string, { mark = createMark(), detached = true, through = [], env, ...options }: ShellOptions) {
    const [file = '', ...words] = [...through, '/bin/sh', '-c', line];
    // The programs of the app's packages come first, as in a script of npm.
    const PATH = [...findBinFolders(resolve(options.cwd)), env.PATH ?? '/usr/local/bin:/usr/bin:/bin'].join(delimiter);
    // Python holds back what it prints to a file, and loses that at a signal.
    const all = { ...env, PYTHONUNBUFFERED: env.PYTHONUNBUFFERED ?? '1', PATH, [groupMarkName]: mark };
    const shell = spawn(file, words, { ...options, detached, env: all });
    super(detached ? (shell.pid ?? null) : null, mark);
    this.shell = shell;
    this.exited = new Promise((done, fail) =>
      shell.on('error', fail).once('exit', (code, signal) => done(exitOf(code, signal))),
    );
  }
}

function findBinFolders(folder: string): readonly string[] {
  const own = [join(folder, 'node_modules/.bin')].filter(existsSync);
  return folder === dirname(folder) ? own : [...own, ...findBinFolders(dirname(folder))];
}

function exitOf(code: number | null, signal: NodeJS.Signals | null): ShellExit {
  if (signal !== null) return { code: signalCodeBase + constants.signals[signal], signal };
  const [name = null] = Object.entries(constants.signals).find(([, one]) => signalCodeBase + one === code) ?? [];
  return { code: code ?? 1, signal: name as NodeJS.Signals | null };
}
