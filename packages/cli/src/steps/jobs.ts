/** What `restart`, `kill`, `drain` and `undrain` do when they name a job. */

import { connect, type Invocation, usageError } from '@limpet/cli-base/line/command';
import { findUpstream } from '@limpet/cli-base/line/flag-values';
import { runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { LimpetError, parseNodeId } from '@limpet/core';
import type { Status } from '@limpet/supervisor';

const jobIn = ({ jobs = [] }: Status, name: string) => jobs.find(({ id }) => id === name);

/** The job that the first word names, or null. `advice` ends the refusal of a word that names nothing in a cluster with jobs. */
export async function findJob(call: Invocation, advice = ''): Promise<string | null> {
  const [word = ''] = call.words;
  if (/^j\d+$/.test(word)) return word;
  if (word === '' || parseNodeId(word) !== null) return null;
  const status = await connect(call)
    .then((ask) => ask('status', null))
    .catch((error) =>
      error instanceof LimpetError && error.code === 'LIMPET_NO_CLUSTER' ? null : Promise.reject(error),
    );
  if (status?.jobs === undefined) return null;
  if (jobIn(status, word) !== undefined) return word;
  if (findUpstream(status, word) !== null) return null;
  const names = status.jobs.map(({ id }) => id).join(', ');
  throw usageError(`"${word}" is neither a node nor a job: nodes are called n1, n2, …, and the jobs ${names}${advice}`);
}

const findStartFailure = (status: Status, job: string): string | null =>
  jobIn(status, job)?.lastEnd?.how === 'not started' && jobIn(status, job)?.pid === null
    ? `${job} cannot be started: see limpet logs supervisor`
    : null;

export const restartJob = (call: Invocation, job: string): Promise<0 | 1> =>
  runToCompletion(call, {
    question: 'restart-job',
    body: { job },
    isDone: () => true,
    describe: () => `restarting ${job}`,
    failure: (status) => findStartFailure(status, job),
    done: (status) =>
      jobIn(status, job)?.schedule ? `${job} has begun a run: see limpet logs ${job}` : `${job} was restarted`,
  });

export function killJob(call: Invocation, job: string, signal: string): Promise<0 | 1> {
  if (call.flags.has('--for')) throw usageError(`--for is for nodes: to keep a job down, run limpet drain ${job}`);
  return runToCompletion(call, {
    question: 'kill-job',
    body: { job, signal },
    isDone: () => true,
    describe: () => `killing ${job}`,
    done: (status) =>
      jobIn(status, job)?.schedule === null && !jobIn(status, job)?.isDrained
        ? `${job} was killed, and starts again`
        : `the run of ${job} was killed`,
  });
}

export function drainJob(call: Invocation, job: string): Promise<0 | 1> {
  if (call.flags.has('--within'))
    throw usageError(`--within is for upstreams: limpet kill ${job} aborts a run that takes too long`);
  return runToCompletion(call, {
    question: 'drain',
    body: { node: job },
    isDone: (status) => (jobIn(status, job)?.pid ?? null) === null,
    describe: () => `waiting for the run of ${job} to finish; limpet kill ${job} aborts it`,
    failure: (status) =>
      jobIn(status, job) && !jobIn(status, job)?.isDrained ? `another command has cancelled the drain of ${job}` : null,
    done: `${job} is stopped until limpet undrain ${job}`,
  });
}

export const undrainJob = (call: Invocation, job: string): Promise<0 | 1> =>
  runToCompletion(call, {
    question: 'undrain',
    body: { node: job },
    isDone: () => true,
    describe: () => `starting ${job}`,
    failure: (status) => (jobIn(status, job)?.schedule ? null : findStartFailure(status, job)),
    done: `${job} is back in service`,
  });
