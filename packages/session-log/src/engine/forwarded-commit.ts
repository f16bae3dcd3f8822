import { compareViews, noMark } from '@limpet/core';
import { meetsPremises } from '@limpet/session';
import type { Note } from '../files/record-body.ts';
import { extendForwarded, goesOnFrom, hasCommit, type Ownership } from '../rules/ownership.ts';
import type { LiveSession } from './live-sessions.ts';
import type { PrimarySessions } from './primary-sessions.ts';

type Forward = Note & { readonly kind: 'forward' };
type Settled = Note & { readonly kind: 'settled' };
/** What became of a change. `mark` is the version on which the former primary may make its next change, or null if there is none. */
type Settlement = Pick<Settled, 'verdict' | 'mark'>;

const refused: Settlement = { verdict: 'refused', mark: null };
const gone: Settlement = { verdict: 'gone', mark: null };

/**
 * Commits a change from the session's former primary, and returns the note that tells that worker the result. If other requests have used
 * the session meanwhile, the change is merged with theirs, unless they have changed or are using one of its attributes.
 */
export function commitForwarded(
  sessions: PrimarySessions,
  ownership: Ownership,
  from: string,
  forward: Forward,
): Settled | 'wait' | 'not-mine' {
  const { id, view, sequence } = forward;
  if (ownership.view === null || compareViews(view, ownership.view) > 0) return 'wait';
  const isForEarlierMember = sessions.firstView === null || compareViews(view, sessions.firstView) < 0;
  if (isForEarlierMember || ownership.may(id) === 'no') return 'not-mine';
  const result = settle(sessions, ownership, from, forward);
  return result === 'wait' ? result : { kind: 'settled', to: from, sequence, ...result };
}

function settle(sessions: PrimarySessions, ownership: Ownership, from: string, forward: Forward): Settlement | 'wait' {
  const { id, commit, base } = forward;
  if (commit.replaces !== null && ownership.may(commit.replaces) === 'no') return refused;
  const found = sessions.find(id, true);
  const replaced = commit.replaces === null ? 'missing' : sessions.find(commit.replaces, true);
  if (found === 'wait' || replaced === 'wait') return 'wait';
  if (found === 'missing' && commit.create === null) return gone;

  const session = found === 'missing' ? sessions.blank(id) : found;
  const old = replaced === 'missing' ? null : replaced;
  // `taken`: the versions that this worker has made from earlier changes of a former primary.
  const { record, taken } = session;
  // Nobody else has changed the session since the version on which the change was made.
  const isOnBase = goesOnFrom(record.mark, taken, from, base);
  if (hasCommit(record, commit)) return settleAgain(session, forward, isOnBase);
  if (!fits(session, old, ownership, from, forward, isOnBase)) return refused;

  const before = record.mark;
  const { kind } = sessions.append(session, old, commit);
  if (kind !== 'safe') return kind === 'gone' ? gone : refused;
  if (found === 'missing') sessions.live.add(session);
  // After a merge the former primary lacks the other changes of the new version, so it must not build on that.
  if (!isOnBase) return { verdict: 'safe', mark: null };
  session.taken = extendForwarded(before, taken, from, base, record.mark);
  return { verdict: 'safe', mark: record.mark };
}

/** The change is committed already. The former primary may build on the present version only if that has nothing else. */
function settleAgain({ record }: LiveSession, { commit, base }: Forward, isOnBase: boolean): Settlement {
  const isNewest = record.log.get(commit.request)?.version === record.mark.version;
  const hasNothingElse = isOnBase || record.mark.version === base.version + 1;
  return { verdict: 'safe', mark: isNewest && hasNothingElse ? record.mark : null };
}

/** Whether the change can be committed without overwriting another, and without being overwritten. `old`: the session that it replaces. */
function fits(
  session: LiveSession,
  old: LiveSession | null,
  ownership: Ownership,
  from: string,
  { follows, replacedBase, premises }: Forward,
  isOnBase: boolean,
): boolean {
  const { record } = session;
  const mayReplace = old === null || goesOnFrom(old.record.mark, old.taken, from, replacedBase ?? noMark);
  // `follows` is an earlier change on which this one builds.
  const isInOrder = follows === null || hasCommit(record, follows);
  // A request that has begun here has not seen the change, and would overwrite it.
  const isUnused = session.running.length === 0;
  // `premises` are the values that the change has found in the attributes that it sets. The changes of a dead worker are not merged: its
  // requests may have been retried or given up, and their users have gone on.
  const mayMerge = premises !== null && ownership.hasMember(from) && meetsPremises(record, premises);
  return isInOrder && mayReplace && ((isUnused && isOnBase) || mayMerge);
}
