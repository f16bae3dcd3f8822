import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { attempt, type NodeId } from '@limpet/core';
import type { AppVersion } from '../base/desired-state.ts';
import { kindOfError, ownReason, type Reason } from '../base/events.ts';
import { reasonOf } from '../base/files.ts';
import type { TrialResult } from '../rules/operations/events.ts';
import { ownFile, programOf } from '../settings/releases.ts';
import type { ProcessEnvironment } from './environment.ts';
import { appVariables } from './launch-specs.ts';
import { StartOutput } from './start-output.ts';

/** A trial may read a file of which the serving process has written only half, so one failure proves nothing. */
const attemptsMax = 3;
/** The end of a trial's output that is kept. */
const outputCharactersMax = 64 * 1024;

interface TrialAttempt {
  /** Empty if the app has ended by itself, or was too slow. */
  readonly reached: string;
  readonly isOverdue: boolean;
  readonly output: string;
  readonly how: string;
}

/** The version as it will run on `node`. */
export interface TrialSubject {
  readonly version: AppVersion;
  readonly node: NodeId;
  readonly publicPort: number;
}

/**
 * Runs the start of a version in a process that serves nobody and changes nothing (packages/worker/src/trial). Shows the output of a trial
 * that fails. Never rejects.
 */
export async function runTrial(
  environment: ProcessEnvironment,
  subject: TrialSubject,
  signal: AbortSignal,
): Promise<TrialResult> {
  const scratch = join(environment.run.path, 'trial');
  const clear = (): void => attempt(() => rmSync(scratch, { recursive: true, force: true }), undefined);
  try {
    for (let attempts = 1; ; attempts++) {
      clear();
      mkdirSync(scratch, { recursive: true });
      const ended = await runAttempt(environment, subject, scratch, signal);
      if (ended.reached !== '') return { reached: ended.reached };
      if (ended.isOverdue || attempts === attemptsMax) return { failure: explain(environment, subject, ended) };
    }
  } catch (error) {
    return { failure: ownReason(`it could not be started: ${reasonOf(error)}`) };
  } finally {
    // After an abort, the folder may be that of the next trial already.
    if (!signal.aborted) clear();
  }
}

async function runAttempt(
  { options: { app, balancerEntry, readyTimeoutMs, waitReady } }: ProcessEnvironment,
  { version, node, publicPort }: TrialSubject,
  scratch: string,
  signal: AbortSignal,
): Promise<TrialAttempt> {
  if (app === null) throw new Error('broken invariant: a trial without an app');
  const { file, nodeArgs, args, env, cwd } = programOf(app, version);
  // Not from the app's own Limpet, which may be of a release without trials.
  const guards = fileURLToPath(new URL('trial.js', ownFile(balancerEntry, app)));
  if (!existsSync(guards)) throw new Error(`Limpet's file ${guards} is missing: restart the cluster`);
  // It competes with the process that serves, and has no compile cache.
  const timeoutMs = 2 * readyTimeoutMs;
  const child = spawn(process.execPath, [`--require=${guards}`, ...nodeArgs, file, ...args], {
    cwd,
    env: {
      ...appVariables(env, { ...version, nodes: [node] }, node, publicPort),
      LIMPET_TRIAL: JSON.stringify({ scratch, timeoutMs, waitReady }),
    },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    signal,
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  });
  let [output, reached] = ['', ''];
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-outputCharactersMax);
    });
  (child.stdio[3] as Readable | undefined)?.setEncoding('utf8').on('data', (text: string) => {
    reached += text;
  });
  const [code, killedBy] = await once(child, 'close');
  return { reached, isOverdue: child.killed, output, how: killedBy ?? `exit ${code}` };
}

function explain({ emit, options }: ProcessEnvironment, { node }: TrialSubject, ended: TrialAttempt): Reason {
  const output = new StartOutput((name, line) => emit({ kind: 'output', node: name, line })).begin(node);
  for (const line of ended.output.split('\n')) if (line !== '') output.line(line);
  output.release();
  if (ended.isOverdue)
    return ownReason(
      `it did not listen on a port within ${(2 * options.readyTimeoutMs) / 1_000} s (twice --ready-timeout)`,
    );
  const error = output.reason();
  if (error === null) return ownReason(`it ended (${ended.how}) before it listened on a port`);
  return { text: error, open: kindOfError(error) };
}
