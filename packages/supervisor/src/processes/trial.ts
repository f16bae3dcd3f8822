import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text as readAll } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { attempt, type CodeChanges, failureTime, messageOf, type NodeId, type TrialSettings } from '@limpet/core';
import type { AppVersion } from '../base/desired-state.ts';
import { kindOfError, ownReason, type Reason } from '../base/events.ts';
import type { TrialResult } from '../rules/operations/events.ts';
import { ownFile, programOf } from '../settings/releases.ts';
import type { ProcessEnvironment } from './environment.ts';
import { appVariables, withFirstPreload, withLoadersOnly } from './launch-specs.ts';
import { spawnNode } from './running-child.ts';
import { StartOutput } from './start-output.ts';

/** A trial may read a file of which the serving process has written only half, so one failure proves nothing. */
const attemptsMax = 3;
/** The end of a trial's output that is kept. */
const outputCharactersMax = 64 * 1024;
/** A start that has not failed within this time counts as passed. */
const verdictMs = failureTime(5_000);
/** How long the worker that serves may take to name the files that have changed. */
const changesMs = 10_000;
/** On these descriptors a trial says how far it has come, and how many files it has compiled. */
const [reachedFd, countFd] = [3, 4];

/** `compile-alone` goes without the preloads that are no loaders, such as a tracing agent. */
type TrialStep = 'compile' | 'compile-alone' | 'start';

interface TrialAttempt {
  /** Empty if the app has ended by itself, or was too slow. */
  readonly reached: string;
  /** Null unless the step has compiled all its files. */
  readonly fileCount: number | null;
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
 * Compiles the changed files of a version, and then runs its start, each in a process that serves nobody and changes nothing
 * (packages/worker/src/trial). Shows the output of a trial that fails. Never rejects.
 */
export async function runTrial(
  environment: ProcessEnvironment,
  subject: TrialSubject,
  signal: AbortSignal,
): Promise<TrialResult> {
  const scratch = join(environment.run.path, 'trial');
  const clear = (): void => attempt(() => rmSync(scratch, { recursive: true, force: true }), undefined);
  try {
    const changes = await askForChanges(environment);
    const runStep = async (step: TrialStep): Promise<TrialAttempt> => {
      for (let attempts = 1; ; attempts++) {
        signal.throwIfAborted();
        clear();
        mkdirSync(scratch, { recursive: true });
        // A preload that is left out may be the one that finds a package.
        const known = step === 'compile-alone' && changes !== null ? { ...changes, resolver: undefined } : changes;
        writeFileSync(changesFileIn(scratch), JSON.stringify(known));
        const ended = await runAttempt(environment, subject, step, scratch, signal);
        if (ended.reached !== '' || ended.isOverdue || attempts === attemptsMax) return ended;
      }
    };
    let compiled = await runStep('compile');
    // An effect of a preload has ended the step before it has compiled anything.
    if (compiled.reached !== '' && compiled.fileCount === null) compiled = await runStep('compile-alone');
    if (compiled.reached === '' && !compiled.isOverdue) return { failure: explain(environment, subject, compiled) };
    const started = await runStep('start');
    if (started.reached === '' && !started.isOverdue) return { failure: explain(environment, subject, started) };
    const reached = started.reached || `had used up its ${verdictMs / 1_000} s`;
    const count = compiled.fileCount ?? 0;
    return {
      reached: `${reached}, after Limpet had compiled ${count === 1 ? '1 file' : `${count} files`} of it`,
    };
  } catch (error) {
    return { failure: ownReason(`it could not be started: ${messageOf(error)}`) };
  } finally {
    // After an abort, the folder may be that of the next trial already.
    if (!signal.aborted) clear();
  }
}

const changesFileIn = (scratch: string): string => join(scratch, 'changes.json');

/** Null if no worker answers. */
async function askForChanges({ control }: ProcessEnvironment): Promise<CodeChanges | null> {
  const asked = control.of('app').map((peer) => control.ask(peer, { kind: 'check-modules' }, changesMs));
  return (await Promise.all(asked)).find((reply) => reply?.changes)?.changes ?? null;
}

async function runAttempt(
  { options: { app, balancerEntry, readyTimeoutMs, waitReady }, variables: versionVariables }: ProcessEnvironment,
  { version, node, publicPort }: TrialSubject,
  step: TrialStep,
  scratch: string,
  signal: AbortSignal,
): Promise<TrialAttempt> {
  if (app === null) throw new Error('broken invariant: a trial without an app');
  const { file, nodeArgs, args, cwd } = programOf(app, version);
  const env = versionVariables.read(version, app.env);
  // Not from the app's own Limpet, which may be of a release without trials.
  const findFile = (name: string): string => {
    const path = fileURLToPath(new URL(name, ownFile(balancerEntry, app)));
    if (!existsSync(path)) throw new Error(`Limpet's file ${path} is missing: restart the cluster`);
    return path;
  };
  // The compiler runs none of the app, so it reaches a verdict. It competes with the process that serves, and has no compile cache.
  const timeoutMs = step === 'start' ? verdictMs : 2 * readyTimeoutMs;
  const variables = appVariables(env, { ...version, nodes: [node] }, node, publicPort);
  const given = { options: variables.NODE_OPTIONS, args: nodeArgs };
  const flags = step === 'compile-alone' ? withLoadersOnly(given.options, given.args) : given;
  const settings: TrialSettings = {
    scratch,
    timeoutMs,
    waitReady,
    ...(step !== 'start' && { main: findFile('trial-compile.js') }),
  };
  const child = spawnNode([...flags.args, file, ...args], {
    cwd,
    env: {
      ...variables,
      NODE_OPTIONS: withFirstPreload(flags.options, findFile('trial.cjs')),
      LIMPET_TRIAL: JSON.stringify(settings),
      LIMPET_TRIAL_CHANGES: changesFileIn(scratch),
      LIMPET_TRIAL_COUNT_FD: String(countFd),
    },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'pipe', 'pipe'],
    signal,
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-outputCharactersMax);
    });
  const [[code, killedBy], reached, count] = await Promise.all([
    once(child, 'close'),
    readAll(child.stdio[reachedFd] as Readable),
    readAll(child.stdio[countFd] as Readable),
  ]);
  return {
    reached,
    fileCount: count === '' ? null : Number(count),
    isOverdue: child.killed,
    output,
    how: killedBy ?? `exit ${code}`,
  };
}

function explain({ emit }: ProcessEnvironment, { node }: TrialSubject, ended: TrialAttempt): Reason {
  const output = new StartOutput((name, line) => emit({ kind: 'output', node: name, line })).begin(node);
  for (const line of ended.output.split('\n')) if (line !== '') output.line(line);
  output.release();
  const error = output.reason();
  if (error === null) return ownReason(`it ended (${ended.how}) before it listened on a port`);
  return { text: error, open: kindOfError(error) };
}
