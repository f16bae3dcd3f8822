/** Explains a start that works with `node` alone but not in a worker. */

import { existsSync, readlinkSync } from 'node:fs';
import { basename, relative } from 'node:path';
import { printable } from '@limpet/core';
import { attempt, namesIn, readText } from '../base/files.ts';
import { allPids, parseSessionOf } from '../base/proc.ts';

/** A process that a worker has started, and that listens on TCP ports. */
export interface ListeningChild {
  readonly ports: readonly number[];
  readonly program: string;
  /** Its command line. A process that sets its title overwrites it. */
  readonly argv: readonly string[];
  /** Its working directory, from which the paths in `argv` count. */
  readonly cwd: string;
}

export const hasProc = (): boolean => existsSync('/proc/self/stat');

/** A worker leads a session, so its descendants are found even if their parent has ended. Finds nothing without /proc. */
export function findListeningChildren(worker: number): readonly ListeningChild[] {
  const children = allPids().filter(
    (pid) => pid !== worker && parseSessionOf(readText(`/proc/${pid}/stat`)) === worker,
  );
  if (children.length === 0) return [];
  const listening = readListeningSockets();
  return children.flatMap((pid) => {
    const ports = namesIn(`/proc/${pid}/fd`).flatMap(
      (fd) => listening.get(attempt(() => readlinkSync(`/proc/${pid}/fd/${fd}`), '')) ?? [],
    );
    const program = attempt(() => readlinkSync(`/proc/${pid}/exe`), '');
    const cwd = attempt(() => readlinkSync(`/proc/${pid}/cwd`), '.');
    return ports.length === 0
      ? []
      : [{ ports, program, cwd, argv: readText(`/proc/${pid}/cmdline`).split('\0').filter(Boolean) }];
  });
}

/** A database or a browser that an app starts is certainly not its server. */
export const mayBeServer = ({ program }: ListeningChild): boolean => isNode(program);

const isNode = (program: string): boolean => program === process.execPath || basename(program).startsWith('node');

/** Ports by the name that their socket has in /proc/<pid>/fd. State 0A is LISTEN (proc_net(5)). */
function readListeningSockets(): ReadonlyMap<string, number> {
  const rows = (readText('/proc/net/tcp') + readText('/proc/net/tcp6')).matchAll(
    /:(\w{4}) \w+:0000 0A(?: +\S+){5} +(\d+)/g,
  );
  return new Map([...rows].map(([, port = '', inode]) => [`socket:[${inode}]`, Number.parseInt(port, 16)]));
}

/** The `limpet start` that runs the child's program directly, in the child's folder. `from`: the folder in which the user works. */
export function formatDirectStart(
  { argv: [program = '', ...args], cwd }: Pick<ListeningChild, 'argv' | 'cwd'>,
  from = process.cwd(),
): string {
  const quote = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word}'`);
  const folder = relative(from, cwd);
  const start = `${folder === '' ? '' : `cd ${quote(folder)} && `}limpet start`;
  if (!isNode(program) || args.length === 0) return printable(`${start} <the file that "${program}" runs>`);
  const words = args.map(quote);
  return printable(`${start} ${args.length === 1 ? words[0] : `"node ${words.join(' ')}"`}`);
}

const remedies: readonly (readonly [RegExp, string])[] = [
  [
    // Limpet handles the app's own `listen`, which therefore never fails this way.
    /EADDRINUSE.*:\d+$/,
    'a child process or a preload of the app opens a port that Limpet cannot share between the nodes: start the server directly instead of its launcher, or import the preload in the first line of the app',
  ],
  [
    /strip-only mode|(?:Cannot find module|Directory import) .* imported from .*\.[cm]?ts$/,
    'Node by itself runs only a part of TypeScript. If the project needs tsx, install it and start with limpet start tsx <file>, or with --node-args "--import tsx"',
  ],
];

/** What to do about the error that has ended a start, or null. */
export const findRemedy = (error: string): string | null =>
  remedies.find(([pattern]) => pattern.test(error))?.[1] ?? null;
