import { compareViews, noMark } from '@limpet/core';
import { meetsPremises } from '@limpet/session';
import type { Note } from '../files/record-body.ts';
import { extendForwarded, goesOnFrom, hasCommit, type Ownership } from '../rules/ownership.ts';
import type { PrimarySessions } from './primary-sessions.ts';

type Forward = Note & { readonly kind: 'forward' };
type Settled = Note & { readonly kind: 'settled' };

/**
 * Commits a change from the session's former primary, and returns the note that tells that worker the result. If other requests have used
 * the session meanwhile, the change is merged with theirs, unless they have changed or are using one of its attributes.
 */
export function commitForwarded(
  sessions: PrimarySessions,
  ownership: Ownership,
  from: string,
  { id, view, sequence, commit, follows, base, replacedBase, premises }: Forward,
): Settled | 'wait' | 'not-mine' {
  if (ownership.view === null || compareViews(view, ownership.view) > 0) return 'wait';
  if (sessions.firstView === null || compareViews(view, sessions.firstView) < 0 || ownership.may(id) === 'no')
    return 'not-mine';
  const settled = { kind: 'settled', to: from, sequence } as const;
  if (commit.replaces !== null && ownership.may(commit.replaces) === 'no')
    return { ...settled, verdict: 'refused', mark: null };
  const found = sessions.find(id, true);
  const replaced = commit.replaces === null ? 'missing' : sessions.find(commit.replaces, true);
  if (found === 'wait' || replaced === 'wait') return 'wait';
  const old = replaced === 'missing' ? null : replaced;
  if (found === 'missing' && commit.create === null) return { ...settled, verdict: 'gone', mark: null };
  const session = found === 'missing' ? sessions.blank(id) : found;
  const { record, taken } = session;
  const isOnBase = goesOnFrom(record.mark, taken, from, base);
  if (hasCommit(record, commit)) {
    const isNewest = record.log.get(commit.request)?.version === record.mark.version;
    const hasNothingElse = isOnBase || record.mark.version === base.version + 1;
    return { ...settled, verdict: 'safe', mark: isNewest && hasNothingElse ? record.mark : null };
  }
  const mayReplace = old === null || goesOnFrom(old.record.mark, old.taken, from, replacedBase ?? noMark);
  const isInOrder = follows === null || hasCommit(record, follows);
  // A request that has begun here has not seen the change, and would overwrite it.
  const isUnused = session.running.length === 0;
  // The requests of a dead worker may have been retried or given up, and their users have gone on.
  const mayMerge = premises !== null && ownership.hasMember(from) && meetsPremises(record, premises);
  if (!(isInOrder && mayReplace && ((isUnused && isOnBase) || mayMerge)))
    return { ...settled, verdict: 'refused', mark: null };
  const before = record.mark;
  const { kind } = sessions.append(session, old, commit);
  if (kind !== 'safe') return { ...settled, verdict: kind === 'gone' ? kind : 'refused', mark: null };
  if (found === 'missing') sessions.live.add(session);
  // After a merge the former primary lacks the other changes of the new version, so it must not build on that.
  if (!isOnBase) return { ...settled, verdict: kind, mark: null };
  session.taken = extendForwarded(before, taken, from, base, record.mark);
  return { ...settled, verdict: kind, mark: record.mark };
}
