import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { explainBareTime, type OptionReader, readConfigFile, readEnvFile, whole } from '@limpet/config';
import { type PinTarget, parseNodeId } from '@limpet/core';
import type { Status, UpstreamStatus } from '@limpet/supervisor';
import { resolveApp } from '../app/app-command.ts';
import { findReleaseLink } from '../app/release-link.ts';
import { type CommandFlag, connect, flag, type Invocation, usageError } from './command.ts';

/** Parses the flag like a cluster option, or returns `byDefault` if it is absent. Throws LIMPET_USAGE. */
export function readFlag<T>(call: Invocation, name: string, reader: OptionReader<T>, byDefault: T): T {
  const written = call.flags.get(name)?.[0];
  const value = written === undefined ? byDefault : reader.read(written, call.folder);
  if (value === undefined) throw usageError(`${name} is ${written}: expected ${reader.allowed}`);
  const note = explainBareTime(reader, written, value);
  if (note !== null) call.screen.err(name + note);
  return value;
}

/** Returns the first argument, or reads standard input if it is `-`. */
export async function readSecretArgument({ words: [word = ''], screen }: Invocation): Promise<string> {
  // The progress line would erase what the user types.
  if (word === '-' && process.stdin.isTTY) screen.progress(null);
  return word === '-' ? (await readAll(process.stdin)).trim() : word;
}

/** Parses `--to`: `n5` is a node, `shop/b` an upstream or version of a pool, `home` the default placement, anything else a version. */
export function readDestination(call: Invocation): PinTarget {
  const written = call.flags.get('--to')?.[0];
  if (written === undefined) throw usageError('--to is missing: a node (n5), a version (v2), or home');
  if (written === 'home') return { kind: 'home' };
  if (parseNodeId(written) !== null) return { kind: 'node', name: written };
  return { kind: written.includes('/') ? 'upstream' : 'version', name: written };
}

/** The node or upstream that the first argument names: `n1`, `shop`, `shop/n1`. */
export async function readTarget(call: Invocation): Promise<string> {
  const [word = ''] = call.words;
  if (parseNodeId(word) !== null) return word;
  // Only the running cluster knows the names of its upstreams.
  const ask = await connect(call);
  const status = await ask('status', null);
  if (findUpstream(status, word) !== null) return word;
  const names = status.pools.flatMap(({ name: pool, upstreams }) => upstreams.map(({ name }) => `${pool}/${name}`));
  const others = names.length === 0 ? '' : `, and upstreams ${names.join(', ')}`;
  throw usageError(`"${word}" is not a node: nodes are called n1, n2, …${others}`);
}

/** Returns null for an unknown name or a node's name: nodes take precedence, as in the supervisor. */
export function findUpstream({ nodes, pools }: Pick<Status, 'nodes' | 'pools'>, target: string): UpstreamStatus | null {
  if (nodes.some(({ id }) => id === target)) return null;
  for (const { name: pool, upstreams } of pools) {
    const found = upstreams.find(({ name }) => name === target || `${pool}/${name}` === target);
    if (found !== undefined) return found;
  }
  return null;
}

/** Ends the help of each command that takes a session id. */
export const sessionIdAdvice =
  'A session id gives access to the session: pass - to read it from standard input and keep it out of the process list.';

/** Flags of the commands that start a version of the app beside the present one. */
export const versionFlags: readonly CommandFlag[] = [
  flag(
    '--cwd <folder>',
    'Working directory of the version and its jobs. Default: the same as for limpet start. If that directory is inside a symlink such as current, each version runs in its own release.',
  ),
  flag(
    '--env-file <file>',
    'Environment file of the version; may be repeated. Its variables override those passed to limpet start.',
    'values',
  ),
  flag('--name <name>', 'Name of the version, which the app finds in LIMPET_APP_VERSION. Default: v2, v3, …'),
  flag(
    '--errors <percent>',
    "Rolls the version back if more than this share of its requests fail within ten seconds, out of at least twenty. On a quiet site, five failures during a deploy can be enough. Without this flag, a canary has no limit, and a deploy allows the old version's error rate plus 5 percentage points.",
  ),
];

const percent = whole(0, 100);

/** The values of `--cwd` and `--env-file`, as absolute paths. */
function readSurroundings(call: Invocation) {
  const [given] = call.flags.get('--cwd') ?? [];
  const cwd = given === undefined ? null : resolve(call.folder, given);
  if (cwd !== null && statSync(cwd, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw usageError(`--cwd is ${given}: there is no folder ${cwd}`);
  const envFiles = (call.flags.get('--env-file') ?? []).map((file) => resolve(call.folder, file));
  // Refuses a file that cannot be read before any worker starts.
  for (const file of envFiles) readEnvFile(file);
  return { cwd, envFiles };
}

/** A file is named from where the command runs. A command such as `npm start` runs in the folder of `--cwd`. */
function readProgram(call: Invocation, written: string, asIs: boolean) {
  const { cwd, envFiles } = readSurroundings(call);
  const folder = cwd === null || (!asIs && existsSync(resolve(call.folder, written))) ? call.folder : cwd;
  const environment = Object.assign({ ...call.environment }, ...envFiles.map(readEnvFile));
  const app = resolveApp({ ...call, folder, environment, words: [written] }, { port: 0, nodeArgs: [], asIs });
  // A command may change into a folder below `--cwd`.
  const program = { ...app, envFiles, cwd: folder === cwd ? (app.cwd ?? cwd) : (cwd ?? app.cwd) };
  return { ...program, ...findReleaseLink(program, call) };
}

/** Whether the cluster takes each version as a command of the shell. If it cannot be asked, the next query says why. */
const runsAsIs = (call: Invocation): Promise<boolean> =>
  connect(call)
    .then((ask) => ask('status', null))
    .then(
      ({ isAsIs }) => isAsIs === true,
      () => false,
    );

/** What the supervisor needs to start the version that the command names. Without a file, that is the running one's. */
export async function readVersion(call: Invocation, written: string | undefined, errorsMax: number | null) {
  const program = written === undefined ? readSurroundings(call) : readProgram(call, written, await runsAsIs(call));
  const isOfConfig = written !== undefined && written === (await readConfiguredApp(call).catch(() => undefined));
  return {
    version: call.flags.get('--name')?.[0] ?? null,
    program: { ...program, ...(isOfConfig && { isOfConfig }) },
    isCwdImplied: 'command' in program && !call.flags.has('--cwd'),
    errorsMax: readFlag<number | null>(call, '--errors', percent, errorsMax),
  };
}

/** The `app` of the configuration file in the command's folder, or of the one that `--config` names. */
export async function readConfiguredApp({
  flags,
  folder,
}: Pick<Invocation, 'flags' | 'folder'>): Promise<string | undefined> {
  const [named] = flags.get('--config') ?? [];
  return (await readConfigFile(named === undefined ? null : resolve(folder, named), folder))?.app;
}

export const readPercent = (call: Invocation, name: string, byDefault: number): number =>
  readFlag(call, name, percent, byDefault);

/** The node that the command's first word names. `advice` ends the refusal of another word. */
export function readNode(call: Invocation, advice = ''): string {
  const [word] = call.words;
  const node = word === undefined ? null : parseNodeId(word);
  if (word !== undefined && node === null)
    throw usageError(`"${word}" is not a node: nodes are called n1, n2, …${advice}`);
  return node ?? '';
}

export const noTrialFlag = flag('--no-trial', 'With one node: skips the trial, which checks that the new code starts.');
