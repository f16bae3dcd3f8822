import { hash } from 'node:crypto';
import { existsSync, readSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { compareViews, messageOf, type ViewNumber } from '@limpet/core';
import {
  isSessionFileName,
  logFormat,
  type ParsedHeader,
  parseSessionFileHeader,
  sessionFileHeaderBytes,
} from '@limpet/session-log';
import { openDescriptor } from '@limpet/system';
import type { ClusterEvent } from '../base/events.ts';
import { namesIn, readJson } from '../base/files.ts';
import { logsIn } from './log-folder.ts';

/** `manifest.json` of a saved log. The header of a session file of contract 1 has the same fields. */
export interface Manifest {
  /** The newest view on disk when it was saved. */
  readonly view: ViewNumber;
  readonly sessions: number;
  readonly bytes: number;
  /** Milliseconds since the epoch. */
  readonly savedAt: number;
  /** How far the cluster's clock was ahead of the time of day, in milliseconds. */
  readonly aheadMs: number;
}

/** What a stop has saved: a folder with a log, or a session file of contract 1. */
export interface SavedFile extends Manifest {
  readonly path: string;
  readonly isLog: boolean;
}

/** Why a file is not loaded; also the suffix that it gets. */
type AsideKind = 'damaged' | 'unknown' | 'old';

type Inspected =
  | { readonly kind: 'valid'; readonly file: SavedFile }
  | { readonly kind: AsideKind; readonly why: string; readonly sessions: number | null };

const savedLogPattern = /^saved-[0-9a-f]{16}$/;

/** The name under which the log folder at `path` is saved. */
export const savedNameOf = (path: string): string => basename(path).replace('limpet-log', 'saved');
/** The name of the copy that a stop saves while it waits for the app. The log folder is newer, and so takes precedence while it exists. */
export const earlyNameOf = (path: string): string => `saved-${hash('sha256', basename(path)).slice(0, 16)}`;
export const manifestIn = (path: string): string => join(path, 'manifest.json');
/** No session can be loaded without the manifest, so it is written twice. */
export const spareManifestIn = (path: string): string => `${manifestIn(path)}.copy`;

/** Why a log of this format cannot be read; null when it can. */
export const whyUnknown = (format: number): string | null =>
  format === logFormat ? null : `it has format ${format}, and this version of Limpet reads format ${logFormat}`;

/**
 * A saved file is valid until a newer view is on disk. A start writes one before it serves a request, so a state that is older than an
 * acknowledged write is never loaded.
 */
export function inspectSaved(path: string, newest: ViewNumber | null): Inspected {
  const isLog = savedLogPattern.test(basename(path));
  const parsed = isLog ? readManifest(path) : readHeader(path);
  if (parsed.kind !== 'header') return { ...parsed, sessions: null };
  const { view, savedAt, sessions } = parsed.header;
  if (newest === null || compareViews(view, newest) >= 0)
    return { kind: 'valid', file: { ...parsed.header, path, isLog } };
  const why = `the cluster kept running after it was written (${new Date(savedAt).toJSON()}): its sessions may be out of date`;
  return { kind: 'old', why, sessions };
}

/** What to load from `folder`: the newest saved log, or else all session files. Sets aside what is not valid. */
export function findSavedFiles(
  folder: string,
  newest: ViewNumber | null,
  emit: (event: ClusterEvent) => void,
): readonly SavedFile[] {
  const files: SavedFile[] = [];
  for (const name of namesIn(folder).filter((one) => savedLogPattern.test(one) || isSessionFileName(one))) {
    const found = inspectSaved(join(folder, name), newest);
    if (found.kind === 'valid') files.push(found.file);
    else emit(setAside(join(folder, name), found.kind, found.why, found.sessions));
  }
  const [latest] = files.toSorted((a, b) => compareViews(b.view, a.view) || b.savedAt - a.savedAt);
  return latest?.isLog ? [latest] : files.filter(({ isLog }) => !isLog);
}

function readManifest(
  path: string,
): Exclude<ParsedHeader, { kind: 'header' }> | { readonly kind: 'header'; readonly header: Manifest } {
  const header = Object(readJson(manifestIn(path)) ?? readJson(spareManifestIn(path))) as Manifest & {
    readonly format: number;
  };
  const { format, view, sessions, bytes, savedAt, aheadMs } = header;
  const unknown = Number.isInteger(format) ? whyUnknown(format) : null;
  if (unknown !== null) return { kind: 'unknown', why: unknown };
  if (!existsSync(logsIn(path))) return { kind: 'damaged', why: 'its log is missing' };
  const isComplete = [format, view?.term, view?.number, sessions, bytes, savedAt, aheadMs].every(Number.isFinite);
  return isComplete ? { kind: 'header', header } : { kind: 'damaged', why: 'its manifest.json cannot be read' };
}

function readHeader(path: string): ParsedHeader {
  try {
    using file = openDescriptor(path, 'r');
    const buffer = Buffer.alloc(sessionFileHeaderBytes);
    return parseSessionFileHeader(buffer.subarray(0, readSync(file.fd, buffer, 0, buffer.length, 0)));
  } catch (error) {
    return { kind: 'damaged', why: messageOf(error) };
  }
}

/** Gives the file a name that no start looks for, and returns the event that says so. */
export function setAside(path: string, kind: AsideKind, why: string, sessions: number | null): ClusterEvent {
  const event = { kind: 'sessions-set-aside', file: basename(path), why, sessions } as const;
  try {
    renameSync(path, `${path}.${kind}`);
    return { ...event, now: `${event.file}.${kind}` };
  } catch {
    return { ...event, now: event.file };
  }
}

/** Deletes these saved files, and the drafts that interrupted stops have left. */
export function removeSavedFiles(folder: string, names: readonly string[]): void {
  const isDraft = (name: string): boolean => /^(?:saved-[0-9a-f]{16}|n[\d.]+\w+\.sessions)\.part$/.test(name);
  for (const name of namesIn(folder).filter((one) => names.includes(one) || isDraft(one))) {
    try {
      // Renamed first: a crash must not leave half a log under a valid name.
      const draft = join(folder, isDraft(name) ? name : `${name}.part`);
      renameSync(join(folder, name), draft);
      rmSync(draft, { recursive: true, force: true });
    } catch {
      // The next view makes it outdated.
    }
  }
}
