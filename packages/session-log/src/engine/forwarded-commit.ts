import { compareViews, noMark } from '@limpet/core';
import type { Note } from '../files/record-body.ts';
import { extendForwarded, goesOnFrom, hasCommit, type Ownership } from '../rules/ownership.ts';
import type { PrimarySessions } from './primary-sessions.ts';

type Forward = Note & { readonly kind: 'forward' };
type Settled = Note & { readonly kind: 'settled' };

/** Commits a change from the session's former primary, and returns the note that tells that worker the result. */
export function commitForwarded(
  sessions: PrimarySessions,
  ownership: Ownership,
  from: string,
  { id, view, sequence, commit, follows, base, replacedBase }: Forward,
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
  if (hasCommit(record, commit)) {
    const isNewest = record.log.get(commit.request)?.version === record.mark.version;
    return { ...settled, verdict: 'safe', mark: isNewest ? record.mark : null };
  }
  const mayReplace = old === null || goesOnFrom(old.record.mark, old.taken, from, replacedBase ?? noMark);
  const isInOrder = follows === null || hasCommit(record, follows);
  // A request that has begun here has not seen the change, and would overwrite it.
  const isUnused = session.running.length === 0;
  // Also refused if the session has changed meanwhile, or lacks the change that this one builds on.
  if (!(isUnused && isInOrder && mayReplace && goesOnFrom(record.mark, taken, from, base)))
    return { ...settled, verdict: 'refused', mark: null };
  const before = record.mark;
  const { kind } = sessions.append(session, old, commit);
  if (kind !== 'safe') return { ...settled, verdict: kind === 'gone' ? kind : 'refused', mark: null };
  if (found === 'missing') sessions.live.add(session);
  session.taken = extendForwarded(before, taken, from, base, record.mark);
  return { ...settled, verdict: kind, mark: record.mark };
}
