import type { Finding } from './history.ts';

export interface LoadCounters {
  requests: number;
  /** Requests that got no response. */
  errors: number;
  non2xx: number;
  /** Additions that may have run or not. */
  uncertain: number;
  /** Times a session was answered by another node than before. */
  moved: number;
  lost: number;
  lostSessions: number;
  doubled: number;
  /** Sessions whose final read succeeded, whether or not it found a loss. */
  checked: number;
  /** Sessions that never got a response, or none to the final read. */
  unchecked: number;
}

export const newCounters = (): LoadCounters => ({
  requests: 0,
  errors: 0,
  non2xx: 0,
  uncertain: 0,
  moved: 0,
  lost: 0,
  lostSessions: 0,
  doubled: 0,
  checked: 0,
  unchecked: 0,
});

export function countFindings(counters: LoadCounters, findings: readonly Finding[]): void {
  for (const finding of findings) {
    if (finding.kind === 'moved') counters.moved += 1;
    else if (finding.kind === 'doubled') counters.doubled += finding.adds;
    else {
      counters.lost += finding.adds;
      if (finding.session) counters.lostSessions += 1;
    }
  }
}

/** Whether every session holds each acknowledged addition exactly once. A run that checked no session does not pass. */
export const isIntact = (counters: LoadCounters): boolean =>
  counters.lost === 0 &&
  counters.lostSessions === 0 &&
  counters.doubled === 0 &&
  counters.unchecked === 0 &&
  counters.checked > 0;
