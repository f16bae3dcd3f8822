import { didYouMean, parseNodeId, shellWord } from '@limpet/core';

/** What pm2, docker, systemctl and frameworks call Limpet's commands. */
const commands: Readonly<Record<string, readonly string[]>> = {
  status: ['list', 'ls', 'ps', 'l', 'show', 'describe', 'info'],
  top: ['monit'],
  logs: ['log', 'tail'],
  start: ['serve', 'up'],
  run: ['exec'],
  stop: ['delete', 'down', 'quit', 'shutdown'],
  'service install': ['startup', 'save', 'resurrect', 'install', 'enable'],
  'start <file> --preset development': ['dev', 'watch'],
  '--version': ['version', '-V'],
};

/** The same for flags. A spelling may stand for several flags; the first that the command has is named. */
const flags: Readonly<Record<string, readonly string[]>> = {
  '--port': ['-p'],
  '--host': ['-H', '--hostname', '--bind', '--listen'],
  '--lines': ['-n', '--tail'],
  '--nodes': ['-i', '-n', '--instances', '--workers'],
  '--watch': ['-w'],
  '--watch-ignore': ['--ignore-watch'],
  '--config': ['-c'],
  '--env-file': ['-e', '--env'],
  '--max-memory': ['--max-memory-restart'],
  '--ready-timeout': ['--listen-timeout'],
  '--node-args': ['-r', '--require', '--import', '--interpreter-args'],
  '--signal': ['-s'],
  '--for': ['--down', '--duration'],
};

const backgroundFlags = ['-d', '--daemon', '--detach', '--background'];

const domainFlags = ['--domain', '--drop-domain'];

/** Flags of other tools that Limpet has no use for, and why. */
const needless: Readonly<Record<string, string>> = {
  '--name': 'a cluster has no name, and commands find it by the folder in which it was started',
  '--no-daemon': 'Limpet always stays in the foreground',
  '--update-env': 'new workers always get the current values of --env-file',
  '--nostream': 'limpet logs follows the output only with -f',
  '-9': 'limpet kill sends SIGKILL unless you pass --signal',
};

/** Whether the word after this unknown flag is its value. Undefined if the flag is none of those. */
export function takesValue(written: string): boolean | undefined {
  if (domainFlags.includes(written)) return true;
  return Object.hasOwn(needless, written) ? written === '--name' : undefined;
}

const findOwn = (table: typeof flags, written: string): readonly string[] =>
  Object.keys(table).filter((own) => table[own]?.includes(written));

/** The flag of this command that other tools spell as `written`, if any. */
export const findOwnFlag = (written: string, known: ReadonlyMap<string, unknown>): string | undefined =>
  findOwn(flags, written).find((own) => known.has(own));

/** What follows "unknown option -p" in the message. */
export function adviseFlag(written: string, known: ReadonlyMap<string, unknown>): string {
  if (backgroundFlags.includes(written) && known.has('--nodes'))
    return ': Limpet stays in the foreground. To run it in the background, use `limpet service install`, or `nohup limpet start … &`';
  if (domainFlags.includes(written))
    return ': only `limpet service install` accepts it. To use your own certificate, pass --tls-cert and --tls-key to `limpet start`';
  if (Object.hasOwn(needless, written)) return `: leave it out, because ${needless[written]}`;
  const own = findOwnFlag(written, known);
  return own === undefined ? didYouMean(written, known.keys()) : `: did you mean ${own}?`;
}

/** Commands with which pm2 takes `all`, or the name or number of an app. */
const wholeCommands = ['stop', 'restart', 'reload', 'status', 'logs', 'top'];

/** What follows the refusal of a command's argument. Empty if other tools have no such argument either. */
export function adviseWord(command: string, word: string): string {
  if (command === 'stop' && parseNodeId(word) !== null) return `. To stop one node, run limpet drain ${word}`;
  if (!wholeCommands.includes(command) || parseNodeId(word) !== null) return '';
  return `. Leave it out: limpet ${command} acts on the whole cluster of this folder`;
}

/** What follows "unknown command ls" in the message. `isPath`: a file or folder has that name. */
export function adviseCommand(written: string, known: readonly string[], isPath: boolean): string {
  const [own] = findOwn(commands, written);
  if (own !== undefined) return `: did you mean limpet ${own}?`;
  const isApp = isPath || /\.[cm]?[jt]sx?$|^(?:npm|node)$/.test(written);
  return (
    didYouMean(written, known) ||
    (isApp ? `: did you mean limpet start ${shellWord(written)}?` : '; limpet help lists the commands')
  );
}
