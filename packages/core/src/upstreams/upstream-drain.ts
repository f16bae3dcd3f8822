import type { UpstreamMode } from './pool.ts';

/** What an operator has asked for: the upstream keeps its users and gets no others. */
export interface UpstreamDrain {
  readonly sinceMs: number;
  /** Then whoever is still there is sent elsewhere. */
  readonly untilMs: number;
  /** Users that it had in the beginning. */
  readonly users: number;
}

/** What an upstream still has. */
export interface RemainingLoad {
  readonly users: number;
  /** False: somebody may come back who has not been seen yet. */
  readonly isWhole: boolean;
  readonly inFlight: number;
}

/** `off` when its users have gone or their time is over: from then on nobody is sent there, whatever his cookie says. */
export function modeOfDrain({ untilMs }: UpstreamDrain, rest: RemainingLoad, nowMs: number): UpstreamMode {
  const isEmpty = rest.isWhole && rest.users === 0 && rest.inFlight === 0;
  return isEmpty || nowMs >= untilMs ? 'off' : 'drain';
}

/**
 * Milliseconds until its users have gone, as far as the pace so far tells, and at most what their time is. They go as things
 * decay: the fewer there are, the fewer go in a minute.
 */
export function etaOfDrain(drain: UpstreamDrain, users: number, nowMs: number): number {
  const restMs = Math.max(0, drain.untilMs - nowMs);
  if (users >= drain.users) return restMs;
  const msPerFold = (nowMs - drain.sinceMs) / Math.log((drain.users + 1) / (users + 1));
  return Math.min(restMs, Math.round(msPerFold * Math.log(users + 1)));
}
