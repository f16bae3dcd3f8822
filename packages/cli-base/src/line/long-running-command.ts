import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError } from '@limpet/core';
import type { Query, QueryBody, Status } from '@limpet/supervisor';
import { printableLines } from '../terminal/screen.ts';
import { formatTimeLeft, ms } from '../terminal/units.ts';
import { connect, type Invocation, printResult } from './command.ts';

/** Interval for polling the cluster's status. */
export const pollMs = 200;
/** Minimum interval between progress lines. */
const printMs = 1_000;
/** A shorter start is not worth a line. */
const quickStartMs = 1_500;

/** An operator's request, which the command follows until it is complete. */
export interface LongRunningCommand<Q extends Query> {
  /** Absent if the caller has already sent the request. */
  readonly question?: Q;
  readonly body?: QueryBody<Q>;
  /** It ends workers or moves their users, and so ends the sessions that the app keeps in its memory. */
  readonly endsWorkers?: boolean;
  /** Printed before the progress. */
  readonly warning?: string | undefined;
  /** Called with each status, before the functions below. */
  onStatus?(status: Status): void;
  isDone(status: Status): boolean;
  /** Returns the progress line. */
  describe(status: Status): string;
  /** For a log: each different progress line is printed once, and once more if the app is slow to start. */
  readonly printsStepsOnce?: boolean;
  /** Returns why the operation can no longer complete, or null. */
  failure?(status: Status): string | null;
  /** Printed before the result, whatever that is. */
  notes?(status: Status): readonly string[];
  /** The line printed on success. */
  readonly done: string | ((status: Status) => string);
  /** Further fields of the result in JSON. */
  readonly fields?: object;
}

/** Sends the request and prints progress until the operation is complete. */
export async function runToCompletion<Q extends Query>(
  call: Invocation,
  operation: LongRunningCommand<Q>,
): Promise<0 | 1> {
  const ask = await connect(call);
  const begin = performance.now();
  const asJson = call.flags.has('--json');
  if (operation.question !== undefined) await ask(operation.question, operation.body as QueryBody<Q>);
  if (!asJson && operation.warning !== undefined) call.screen.out(`warning: ${operation.warning}`);
  let isWarned = asJson || operation.endsWorkers !== true;
  let hasNamedFailing = asJson || operation.endsWorkers !== true;
  const overdue = new Set<string>();
  const notices = new Set<string>();
  const readyPathStatuses = new Set<number>();
  const printed = new Set<string>();
  let printedAt = Number.NEGATIVE_INFINITY;
  for (;;) {
    const status = await ask('status', null);
    operation.onStatus?.(status);
    if (!isWarned && status.appSessions?.warning) {
      call.screen.out(`warning: ${status.appSessions.warning}`);
      isWarned = true;
    }
    // A node that serves has a reason only while it fails its first requests.
    const failing = status.nodes.find(({ health, reason }) => health === 'alive' && reason !== null);
    if (!hasNamedFailing && failing !== undefined) {
      call.screen.out(`warning: ${failing.id} is new, and ${failing.reason}`);
      hasNamedFailing = true;
    }
    for (const { id, start, reason } of asJson ? [] : status.nodes) {
      if (start?.readyPathStatus !== undefined && !readyPathStatuses.has(start.readyPathStatus)) {
        readyPathStatuses.add(start.readyPathStatus);
        call.screen.out(`${id} is not ready yet: --ready-path gets status ${start.readyPathStatus}`);
      }
      if (start?.notice !== undefined && !notices.has(start.notice)) {
        notices.add(start.notice);
        call.screen.out(`warning: ${start.notice}`);
      }
      if (!start?.isOverdue || overdue.has(id)) continue;
      overdue.add(id);
      call.screen.out(`warning: ${id} is not ready: ${reason}`);
    }
    const why = operation.failure?.(status) ?? null;
    // A job that gets new code starts as soon as its old process has gone.
    const ending = (status.jobs ?? []).flatMap(({ id, state }) => (state === 'stopping' ? id : []));
    const isDone = why === null && operation.isDone(status) && ending.length === 0;
    if (!asJson && (isDone || why !== null))
      call.screen.lines(
        [...(operation.notes?.(status) ?? []), ...(status.restartAdvice ?? [])].map((line) => `note: ${line}`),
      );
    if (why !== null) return reportFailure(call, why);
    const takenMs = Math.round(performance.now() - begin);
    if (isDone) {
      const done = typeof operation.done === 'string' ? operation.done : operation.done(status);
      return printResult(call, { ...operation.fields, done: true, ms: takenMs, status }, [`${done} (${ms(takenMs)})`]);
    }
    const [step, start] =
      ending.length > 0
        ? [`waiting for ${ending.join(' ')} to exit (--kill-timeout)`, '']
        : [operation.describe(status), describeStart(status)];
    const key = operation.printsStepsOnce ? `${step} ${start === ''}` : step + start;
    if (!asJson && !printed.has(key) && performance.now() - printedAt >= printMs) {
      call.screen.out(step + start);
      if (!operation.printsStepsOnce) printed.clear();
      printed.add(key);
      printedAt = performance.now();
    }
    await sleep(pollMs);
  }
}

/** The command was right, so a person reads only what has failed. Programs know this outcome by its code. */
export function reportFailure({ flags, screen }: Invocation, why: string): 1 {
  if (flags.has('--json')) throw new LimpetError('LIMPET_BAD_COMMAND', { why });
  screen.err('', `${screen.paint('red', 'limpet:')} ${printableLines(why)}`);
  return 1;
}

/** How long the start that has the least time left may still take. Empty if no app is starting. */
function describeStart({ nodes }: Status): string {
  const starts = nodes.flatMap(({ id, start, uptimeMs }) =>
    start && (uptimeMs ?? 0) >= quickStartMs ? { id, ...start } : [],
  );
  const [first] = starts.sort((a, b) => a.leftMs - b.leftMs);
  if (first === undefined) return '';
  if (first.hasNoLimit) return ` · waiting until the app is ready on ${first.id}`;
  const left = formatTimeLeft(first.leftMs);
  return ` · ${first.id} has ${left} left ${first.isOverdue ? 'until it is killed' : 'to get ready (--ready-timeout)'}`;
}

/** `n2: 120 of 5,004 sessions to hand over, 4,800/s, about 1.2 s left`. */
export function describeMove({ moving }: Status): string {
  if (moving === null) return 'waiting for the cluster to settle';
  const { node, kind, left, total, perSecond, etaMs } = moving;
  if (total === 0) return `${node} is ${kind === 'drain' ? 'draining' : 'joining'}`;
  const what = kind === 'drain' ? 'to hand over' : 'to take over';
  const pace = perSecond === null || etaMs === null ? '' : `, ${perSecond}/s, about ${ms(etaMs)} left`;
  // How many sessions a joining node gets is an estimate.
  const about = kind === 'join' ? 'about ' : '';
  return `${node}: ${about}${left} of ${about}${total} sessions ${what}${pace}`;
}

/** The progress line for a draining node. */
export function describeLeaving(status: Status, node: string): string {
  const found = status.nodes.find(({ id }) => id === node);
  if (found === undefined || status.moving !== null || !found.leaving) return describeMove(status);
  return `${node}: has handed over its users and is finishing ${found.inFlight} requests`;
}
