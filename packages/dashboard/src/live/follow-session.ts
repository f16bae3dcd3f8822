import type { FollowedSession } from '@limpet/supervisor';
import { useEffect, useRef, useState } from 'preact/hooks';
import { listOf } from '../style/format.ts';
import { acceptedToken, apiGet } from './api.ts';

/** One session, and where it has been since it is followed. */
export interface TrackedSession {
  /** The display name. It is never the id, which gives access to the session. */
  readonly name: string;
  readonly now: FollowedSession | null;
  /** Why the session is not found. Brief misses during a failover are not reported. */
  readonly problem: string | null;
  readonly misses: number;
  readonly moves: readonly { readonly at: number; readonly text: string }[];
}

const lookMs = 1_000;
const movesMax = 30;
const missesMax = 5;
const unknown: TrackedSession = { name: '…', now: null, problem: null, misses: 0, moves: [] };
const unserved = 'No node serves, so the session waits for the next worker.';

/** Polls the location of the session `name` every second, and at once when `view` changes. `isServed`: a node can answer. */
export function useFollowed(name: string | null, view: string, isServed: boolean): TrackedSession | null {
  const [followed, setFollowed] = useState<TrackedSession | null>(null);
  const wanted = useRef(name);
  wanted.current = isServed ? name : null;
  const [asked, shown] = [useRef(0), useRef(0)];
  useEffect(() => {
    if (name === null) return setFollowed(null);
    if (!isServed)
      return setFollowed((before) => ({ ...(before ?? unknown), now: null, problem: unserved, misses: 0 }));
    const poll = async (): Promise<void> => {
      const turn = ++asked.current;
      const answer = await apiGet<FollowedSession>(`/api/sessions/${encodeURIComponent(name)}`, await acceptedToken());
      // A response from before the view change is still used, unless a newer one has arrived.
      if (wanted.current !== name || turn < shown.current) return;
      shown.current = turn;
      setFollowed((before) => {
        const known = before ?? unknown;
        if (answer.ok) {
          return {
            name: answer.body.hash,
            now: answer.body,
            problem: null,
            misses: 0,
            moves: withMove(known, answer.body),
          };
        }
        const misses = known.misses + 1;
        return (known.now !== null || known.problem === unserved) && misses < missesMax
          ? { ...known, misses }
          : { ...known, misses, now: null, problem: answer.why };
      });
    };
    void poll();
    const timer = setInterval(poll, lookMs);
    return () => clearInterval(timer);
  }, [name, view, isServed]);
  return followed;
}

function withMove({ now, moves }: TrackedSession, next: FollowedSession): TrackedSession['moves'] {
  const buddies = next.buddies.length === 0 ? '' : `, buddy ${listOf(next.buddies)}`;
  const text = `on ${next.primary ?? 'no node'}${buddies}`;
  const same = now !== null && moves.at(-1)?.text === text;
  return same ? moves : [...moves, { at: Date.now(), text }].slice(-movesMax);
}
