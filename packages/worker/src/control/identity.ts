import { assertStarter, attempt, LimpetError, type NodeId, parseNodeId } from '@limpet/core';

/** Passed by the supervisor in the environment. It contains no secrets: keys come over the control link. */
export interface WorkerIdentity {
  readonly node: NodeId;
  readonly incarnation: number;
  /** The folder of all sockets, absolute. */
  readonly sockets: string;
  /** The flags that Limpet has added to Node's command line. */
  readonly flags?: readonly string[];
  /** The folder for Node's compile cache. */
  readonly compileCache?: string;
  readonly runDir?: string;
  /** With `--watch`: where to list the files that the app loads. */
  readonly loadedFiles?: string;
  /** With `--as-is`: the mark of the command's processes, and the variables that the command gets and the relay does not. */
  readonly command?: { readonly mark: string; readonly variables: Readonly<Record<string, string>> };
}

const variable = 'LIMPET_RUN';

/**
 * Reads the identity and removes it from the environment, so that the app's child processes do not inherit it. Returns null if the process
 * was not started as a worker.
 */
export function consumeIdentity(env: NodeJS.ProcessEnv): WorkerIdentity | null {
  const text = env[variable];
  if (text === undefined) return null;
  delete env[variable];
  const run = parseRun(text);
  if (run === 'other') return null;
  if (run === null) throw new LimpetError('LIMPET_RUN_INVALID', { variable });
  return run;
}

function parseRun(text: string): WorkerIdentity | 'other' | null {
  const found: unknown = attempt(() => JSON.parse(text), null);
  if (typeof found !== 'object' || found === null) return null;
  const { role, name, incarnation, sockets, flags, compileCache, runDir, loadedFiles, command } = found as {
    readonly [key: string]: unknown;
  };
  if (role !== 'worker') return 'other';
  assertStarter(found);
  const node = typeof name === 'string' ? parseNodeId(name) : null;
  if (node === null || typeof incarnation !== 'number' || typeof sockets !== 'string') return null;
  return {
    node,
    incarnation,
    sockets,
    flags: Array.isArray(flags) ? flags.map(String) : [],
    ...(typeof compileCache === 'string' && { compileCache }),
    ...(typeof runDir === 'string' && { runDir }),
    ...(typeof loadedFiles === 'string' && { loadedFiles }),
    ...(typeof Object(command).mark === 'string' && { command: command as NonNullable<WorkerIdentity['command']> }),
  };
}
