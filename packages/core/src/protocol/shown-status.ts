/** What the commands and the dashboard make of the status, so that both say the same. It runs in browsers too. */

import type { AppSessions } from './store.ts';

interface SessionFacts {
  readonly appSessions: Pick<AppSessions, 'keptIn'> | null;
  readonly nodes: readonly { readonly sessions: { readonly primary: number } }[];
}

/** Whether the app has sessions, and Limpet has none of them. A count of 0 would then be false. Some apps have both kinds. */
export const hasOnlyOwnSessions = ({ appSessions, nodes }: SessionFacts): boolean =>
  (appSessions?.keptIn ?? 'limpet') !== 'limpet' && nodes.every(({ sessions }) => sessions.primary === 0);

/** For sessions that are not Limpet's. */
export const ownSessionsText = {
  store: "sessions are in the app's own store",
  memory: "the app's own sessions end with their node",
  unknown: "the app's own sessions end with their node if they are in its memory",
} as const;

/** What has become of those sessions at the death of a node. */
export const ownSessionsFate = {
  store: ownSessionsText.store,
  memory: 'the sessions in its memory have ended',
  unknown: 'any sessions in its memory have ended',
} as const;

interface JobFacts {
  readonly state: string;
  readonly schedule: string | null;
  readonly failure?: string;
  readonly isOverdue?: true;
  readonly isDrained?: true;
}

export function labelOfJob({ state, schedule, failure, isOverdue, isDrained }: JobFacts): string {
  if (state === 'running') return isOverdue ? 'overdue' : isDrained ? 'draining' : state;
  return state === 'waiting' && schedule === null && failure !== undefined ? 'failing' : state;
}

interface TimelineEntry {
  readonly id: number;
  readonly firstId?: number;
}

/** Appends an event to a timeline. It takes the place of an earlier one that it repeats. */
export const withHappening = <Entry extends TimelineEntry>(timeline: readonly Entry[], next: Entry): Entry[] => [
  ...timeline.filter(({ id, firstId = id }) => firstId !== (next.firstId ?? next.id)),
  next,
];
