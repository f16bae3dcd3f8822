import { createHash } from 'node:crypto';
import { readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { compareViews, type Death, messageOf, type SessionPin, type View, type ViewNumber } from '@limpet/core';
import { draftOf, syncFolder, writeDraft } from '../base/files.ts';

/** A worker that has missed more views than this is restarted. */
const historyMax = 1_000;
/** Views kept on disk: enough for those that a process may miss when the supervisor dies. */
export const diskHistoryMax = 32;

export interface MissedViews {
  readonly views: readonly View[];
  readonly deaths: readonly Death[];
}

/**
 * The cluster's views. Each is written to disk before it is sent, and the last 1,000 stay in memory. The file also has the highest term so
 * far. It is replaced atomically, and has a checksum.
 */
export class ViewHistory {
  readonly #path: string;
  #history: ViewFileEntry[] = [];
  #term = 0;
  /** A complete draft has the newest view, and has not replaced the file yet. */
  #hasDraft: boolean;
  /** Why the file could not be used, null when it could or there was none. */
  readonly damage: string | null;

  /** A damaged file is treated as missing, because running processes can supply their views. */
  constructor(path: string) {
    this.#path = path;
    const draft = readViews(draftOf(path));
    this.#hasDraft = draft !== null && typeof draft !== 'string';
    const content = this.#hasDraft ? draft : readViews(path);
    this.damage = typeof content === 'string' ? content : null;
    if (content === null || typeof content === 'string') return;
    this.#term = content.term;
    this.#history = [...content.entries];
  }

  get newest(): View | null {
    return this.#history.at(-1)?.view ?? null;
  }

  /**
   * Takes a term above every other one, on disk, so that no two supervisors ever give out the same view number. A damaged
   * file is set aside. Throws when it cannot be written: then nothing has been changed.
   */
  reserveTerm(above: number, nowMs: number): number {
    // A damaged file's term is unknown. The Unix time in seconds is higher than any term reached by counting.
    const lowest = this.damage === null ? 0 : Math.floor(nowMs / 1_000);
    const term = Math.max(this.#term, above, lowest) + 1;
    if (this.damage !== null && statSync(this.#path).isFile()) renameSync(this.#path, `${this.#path}.damaged`);
    // Views of contract 1 have `next`. Without it, the file shows that no such version has run since (orphaned-log.ts).
    for (const { view } of this.#history) Reflect.deleteProperty(view, 'next');
    this.#write(this.#history, term, true);
    this.#term = term;
    return term;
  }

  /** Drops the views but keeps the term. Call when no running worker needs the old views. */
  forget(): void {
    this.#history = [];
  }

  /** Adds a view that a process has reported and that is missing on disk. */
  learn(view: View): void {
    const at = this.#history.findIndex((entry) => compareViews(entry.view, view) >= 0);
    const known = at >= 0 && compareViews(this.#history[at]?.view ?? view, view) === 0;
    if (known) return;
    this.#history.splice(at < 0 ? this.#history.length : at, 0, { view, deaths: [] });
  }

  /**
   * Writes the view to a draft of the file. Only then may it be sent. `durable`: also replaces and syncs the file, which a
   * failover need not wait for: a power cut ends every process that has seen the view.
   */
  persist(view: View, deaths: readonly Death[], durable = false): void {
    this.#history.push({ view, deaths });
    if (this.#history.length > historyMax) this.#history.shift();
    this.#term = Math.max(this.#term, view.term);
    this.#write(this.#history, this.#term, durable);
  }

  #write(history: readonly ViewFileEntry[], term: number, durable: boolean): void {
    this.commit();
    const text = formatViews({ term, entries: history.slice(-diskHistoryMax) });
    writeDraft(this.#path, text, durable);
    this.#hasDraft = true;
    if (!durable) return;
    this.commit();
    syncFolder(dirname(this.#path));
  }

  /** Lets the draft of `persist` replace the file, or throws. On ext4 that takes milliseconds, so it is done after the view was sent. */
  commit(): void {
    if (!this.#hasDraft) return;
    this.#hasDraft = false;
    try {
      renameSync(draftOf(this.#path), this.#path);
    } catch (error) {
      rmSync(draftOf(this.#path), { force: true });
      throw error;
    }
  }

  /**
   * What a process that has `seen` a view has missed; null when that is more than is kept. A process that has seen
   * none holds nothing that older views could concern: it gets the newest only.
   */
  missedSince(seen: ViewNumber | null): MissedViews | null {
    const newest = this.#history.at(-1);
    if (newest === undefined) return { views: [], deaths: [] };
    if (seen === null) return { views: [newest.view], deaths: [] };
    const first = this.#history.findIndex(({ view }) => compareViews(view, seen) > 0);
    if (first < 0) return { views: [], deaths: [] };
    if (!this.#follows(first, seen)) return null;
    const missed = this.#history.slice(first);
    // The file keeps few views, and `learn` adds single ones, so there may be gaps. A worker must never skip a view.
    if (!isUnbroken(missed)) return null;
    return { views: missed.map(({ view }) => view), deaths: missed.flatMap(({ deaths }) => deaths) };
  }

  /** Whether no view lies between `seen` and the one at `first`: after the last of a term comes the first of another. */
  #follows(first: number, seen: ViewNumber): boolean {
    const next = this.#history[first]?.view;
    if (next === undefined) return false;
    if (next.term === seen.term) return next.number === seen.number + 1;
    // `next` begins a term. If the history has an entry before it, that is at most `seen`, so no view is missing.
    return first > 0;
  }
}

const isUnbroken = (entries: readonly ViewFileEntry[]): boolean =>
  entries.every(({ view }, at) => {
    const before = entries[at - 1]?.view;
    return before === undefined || before.term !== view.term || view.number === before.number + 1;
  });

const format = 'limpet views 2';

/** A view, and the deaths that were published with it. */
export interface ViewFileEntry {
  readonly view: View;
  readonly deaths: readonly Death[];
}

/** The term and the views of earlier supervisors, oldest view first. */
export interface ViewFile {
  readonly term: number;
  readonly entries: readonly ViewFileEntry[];
}

type SessionPins = readonly SessionPin[];

/** The indexes removed from the previous list, and the entries appended to it. */
type ListDiff = readonly [readonly number[], SessionPins];

/**
 * Serializes the file with a checksum, which detects a partial write. Each view may have 10,000 pins, and a failover waits
 * for this function, so views after the first store only the difference.
 */
export function formatViews({ term, entries }: ViewFile): string {
  let before: SessionPins = [];
  const shorten = (key: string, value: unknown): unknown => {
    if (key !== 'exceptions') return value;
    const difference = differenceOf(before, value as SessionPins);
    before = value as SessionPins;
    return difference;
  };
  const body = entries.map(({ view, deaths }) => `${JSON.stringify({ view, deaths }, shorten)}\n`).join('');
  const head = { format, term, sha256: checksum(term, body) };
  return `${JSON.stringify(head)}\n${body}`;
}

/** The file's content; null when there is none, a reason when it cannot be used. */
export function readViews(path: string): ViewFile | string | null {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? null : messageOf(error);
  }
  try {
    const end = text.indexOf('\n');
    const { format: found, term, sha256 } = JSON.parse(text.slice(0, end)) as { [key: string]: unknown };
    if (found !== format) return `its format is ${String(found)}, not ${format}`;
    const body = text.slice(end + 1);
    if (typeof term !== 'number' || sha256 !== checksum(term, body)) return 'its checksum is wrong';
    let before: SessionPins = [];
    const lengthen = (key: string, value: unknown): unknown => {
      if (key !== 'exceptions') return value;
      before = applied(before, value as ListDiff);
      return before;
    };
    // The checksum matches, so the entries need no validation.
    const lines = body.split('\n').slice(0, -1);
    return { term, entries: lines.map((line) => JSON.parse(line, lengthen) as ViewFileEntry) };
  } catch (error) {
    return messageOf(error);
  }
}

const checksum = (term: number, body: string): string => createHash('sha256').update(`${term}\n${body}`).digest('hex');

/** Compares by identity: a view shares unchanged entries with its predecessor. */
function differenceOf(before: SessionPins, now: SessionPins): ListDiff {
  if (before === now) return [[], []];
  const gone: number[] = [];
  let kept = 0;
  for (const [place, pin] of before.entries()) {
    if (pin === now[kept]) kept += 1;
    else gone.push(place);
  }
  return [gone, now.slice(kept)];
}

function applied(before: SessionPins, [gone, added]: ListDiff): SessionPins {
  if (gone.length === 0 && added.length === 0) return before;
  const removed = new Set(gone);
  return [...before.filter((_, place) => !removed.has(place)), ...added];
}
