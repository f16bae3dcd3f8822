import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { printable } from '@limpet/core';
import { groupMarkName, ProcessGroup } from './process-group.ts';
import { describeUntrusted, findUntrustedCommand } from './trusted-path.ts';
import { writeLog } from './write-log.ts';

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
    const { PATH, warnings } = planPath(line, resolve(options.cwd), env.PATH);
    const stderr = Array.isArray(options.stdio) ? options.stdio[2] : options.stdio;
    if (stderr === 'inherit' || typeof stderr === 'number')
      writeLog(stderr === 'inherit' ? 2 : stderr, warnings.join(''));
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

const defaultPath = '/usr/local/bin:/usr/bin:/bin';
const binFolderPattern = /(?:^|\/)node_modules\/\.bin\/*$/;

/**
 * The commands of the app's packages come first, as in an npm script. Root gets no such folder in which another user could put a `curl`, not
 * even one that npx has added to its PATH. There is a warning for each of those that has a command which the line names.
 */
function planPath(line: string, cwd: string, inherited = defaultPath): { PATH: string; warnings: readonly string[] } {
  const folders = new Set([...findBinFolders(cwd), ...inherited.split(delimiter)]);
  const words = line.split(/[\s;&|()`'"]+/).filter((word) => /^\w[^/]*$/.test(word));
  const warnings: string[] = [];
  for (const folder of folders) {
    const isChecked = process.getuid?.() === 0 && binFolderPattern.test(folder);
    const untrusted = isChecked ? findUntrustedCommand(resolve(cwd, folder)) : null;
    if (untrusted === null) continue;
    folders.delete(folder);
    const named = words.map((word) => resolve(cwd, folder, word)).find(existsSync);
    if (named === undefined) continue;
    const warning = `root does not use ${named}, because ${describeUntrusted(untrusted)}. If you trust that file, write its path in the command`;
    warnings.push(`limpet: ${printable(warning)}\n`);
  }
  // An empty PATH would mean the working directory.
  return { PATH: [...folders].join(delimiter) || defaultPath, warnings };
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
