import type { Config } from '@limpet/config';
import type { Reason } from '../../base/events.ts';
import { hasTriedEnough } from './back-off.ts';

/** The starts of one node that have failed in a row. */
export class FailedStarts {
  /** The app does not start, so commands wait no longer for this node. Limpet may still try to start it. */
  isFinal = false;
  #count = 0;
  #first: { readonly why: Reason; readonly startedAt: number } | null = null;

  /** Returns the reason to show. The first cause leads, because it may have caused the later ones, as by leaving a lock behind. */
  record(why: Reason, startedAt: number, nowMs: number): Reason {
    this.#first ??= { why, startedAt };
    this.#count += 1;
    this.isFinal ||= hasTriedEnough(this.#count, nowMs - this.#first.startedAt);
    const { text, open, shownAs } = this.#first.why;
    // Pids, times and ports differ between starts that fail in the same way.
    if (why.text.replace(/\d+/g, '') === text.replace(/\d+/g, '')) return this.#first.why;
    return { text: `${text} (at its latest start: ${why.text})`, open, shownAs: why.shownAs && shownAs };
  }

  clear(): void {
    this.isFinal = false;
    this.#count = 0;
    this.#first = null;
  }
}

/** A worker that was not ready within `--ready-timeout`, and has been told to end. */
export interface OverdueStart {
  /** What the app has not done. */
  readonly why: string;
  /** It is the first to run its code, so it may be migrating a database. */
  readonly isFirst: boolean;
  /** It is the first, and no status of `--ready-path` points to another cause. */
  readonly suggestsMigration: boolean;
  /** All visitors wait for its end, after which the old version starts again. */
  readonly isAwaited: boolean;
  /** How long it may go on before it is killed. */
  readonly graceMs: number;
  /** `ready`: it has finished its start after all. Null: neither has happened. */
  outcome: 'ready' | 'killed' | null;
}

export type ReadyOptions = Pick<Config, 'readyTimeoutMs' | 'ownEndMs' | 'waitReady' | 'readyPath' | 'appPort'> &
  Partial<Pick<Config, 'asIs'>>;

/** The app does not listen yet, or says with 503 that it is still starting. */
export const saysStarting = (readyPathStatus: number | null): boolean => (readyPathStatus ?? 503) === 503;

/** The time for a worker that has never served to remove its locks, while all visitors wait. */
const awaitedEndMs = 1_000;

/**
 * A migration that is cut may leave a lock or half a schema behind, so a first worker gets the whole ready timeout once more, unless that
 * would keep the site down.
 */
export function planOverdueStart(
  options: ReadyOptions,
  isFirst: boolean,
  isAwaited: boolean,
  readyPathStatus: number | null,
): OverdueStart {
  const { readyTimeoutMs, ownEndMs, waitReady, readyPath, appPort } = options;
  const anyPort = options.asIs ? 'the port in PORT' : 'a port';
  const steps = [
    ...(readyPathStatus !== null ? [] : [`listen on ${appPort === null ? anyPort : `port ${appPort}`}`]),
    ...(waitReady ? ["call process.send('ready')"] : []),
    ...(readyPath === null ? [] : [`respond to ${readyPath} with a status from 200 to 399`]),
  ];
  const got = readyPathStatus === null ? '' : `${readyPath} got status ${readyPathStatus}, so `;
  const why = `${got}it did not ${steps.join(' and ')} within ${readyTimeoutMs / 1_000} s (--ready-timeout)`;
  const suggestsMigration = isFirst && saysStarting(readyPathStatus);
  const usualMs = isFirst ? Math.max(readyTimeoutMs, ownEndMs) : ownEndMs;
  return { why, isFirst, suggestsMigration, isAwaited, graceMs: isAwaited ? awaitedEndMs : usualMs, outcome: null };
}

/** The reason while the worker still runs. */
export function describeOverdue({ why, suggestsMigration, isAwaited, graceMs }: OverdueStart): string {
  if (isAwaited) return `${why}. Limpet is stopping it, because visitors are waiting`;
  return `${why}. Limpet has sent it SIGTERM, and waits ${graceMs / 1_000} s before it kills it${suggestsMigration ? ', because it may be migrating a database' : ''}`;
}

/** The reason when the worker has ended. */
export function describeOverdueEnd({ why, suggestsMigration, graceMs, outcome }: OverdueStart): string {
  if (outcome === 'ready') return `${why}, but only later. Raise that option, and try again`;
  if (!suggestsMigration) return why;
  const end = outcome === 'killed' ? `Limpet killed it ${graceMs / 1_000} s after SIGTERM` : 'It exited after SIGTERM';
  return `${why}. ${end}. If it was migrating a database, check that migration and its lock, and raise the option before you try again`;
}
