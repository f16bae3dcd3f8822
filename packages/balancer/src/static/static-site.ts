// Finds the file for a path. As in nginx, the lookups block, because the thread pool would cost more than they do.
import { randomUUID } from 'node:crypto';
import { type Stats, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { extname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import { type Logger, warnRateLimited } from '../log/log.ts';
import { type FileName, isInside, locate, realOf } from './file-place.ts';
import { FileReader, type FileState, isMissing, isSameFile } from './file-reader.ts';
import { isBelowPrefix, listLenientNames } from './url-paths.ts';
import { explainPrivateContent, explainPrivateName } from './withheld-files.ts';

/** A file that may be served. */
export interface SiteFile {
  readonly state: FileState;
  readonly size: number;
  /** Equal keys prove equal bytes. Null if the file is so new that the next write could leave the same times. */
  readonly key: string | null;
  readonly tag: string;
  /** The header lines that say how a browser may use it. */
  readonly lines: readonly string[];
  /** When its path was last resolved, in the time of `performance.now()`. */
  resolvedAtMs: number;
}

/** The caller closes the reader. */
export interface FoundFile {
  readonly file: SiteFile;
  readonly reader: FileReader;
}

/** A file that exists, and has not been checked. */
interface Candidate extends FileName {
  /** Null if Limpet's user may not look there. */
  readonly stats: Stats | null;
}

const knownFilesMax = 4_096;
/** A folder can be moved, and replaced with a symlink, without any change to its files. */
const resolveEveryMs = 1_000;
/** The clock of a file system ticks at least this often. Two writes within one tick leave the same times. */
const tickMs = 20;
/** A private key is looked for in so many bytes at the start of a file. */
const sniffedBytes = 16 * 1024;
const logRate = { most: 10, everyMs: 600_000 };

const leavesFolders =
  'a symlink leads out of the folders of --static. To serve its target, add --static /<prefix>=<target>';
const unreadable = "Limpet's user may not read it";

/** These types cannot run scripts, and some browsers do not show them in a sandbox. */
const harmlessType = /^(?:(?:image|audio|video)\/(?![^;]*xml)|application\/pdf$)/;

const require = createRequire(import.meta.url);

/** The folders of `--static`, in each running version of the app. Every `path` comes from `decodePath`. */
export class StaticSite {
  /** The versions have different folders, so one URL may have several files. */
  readonly isSplit: boolean;
  /** The longest comes first. */
  readonly prefixes: readonly string[];
  readonly #plans: Readonly<Record<string, StaticPlan>>;
  /** The paths at which an app may have mounted the same folders. */
  readonly #mounts: readonly string[];
  readonly #known = new Map<string, SiteFile>();
  /** The table of types is large, so only a site with files loads it. */
  readonly #types: { contentType(extension: string): string | false } = require('mime-types');

  /** `plans`: by version slot. */
  constructor(plans: Readonly<Record<string, StaticPlan>>) {
    const all = Object.values(plans);
    this.#plans = plans;
    this.isSplit = new Set(all.map(({ folders }) => JSON.stringify(folders))).size > 1;
    this.prefixes = all[0]?.folders.map(({ prefix }) => prefix) ?? [];
    this.#mounts = [...new Set(all.flatMap(listMounts))];
  }

  hasVersion(versionSlot: number): boolean {
    return versionSlot in this.#plans;
  }

  /** False proves that `find` would find nothing in any version. It costs one `stat` for each folder. */
  mayHave(path: string): boolean {
    for (const versionSlot in this.#plans) if (this.#listCandidates(path, Number(versionSlot)).length > 0) return true;
    return false;
  }

  /** Whether an app may take this path, as the client has written it, for a file that Limpet would sandbox. */
  namesUpload(written: string): boolean {
    return listLenientNames(written, this.#mounts).some((path) =>
      Object.keys(this.#plans)
        .flatMap((versionSlot) => this.#listCandidates(path, Number(versionSlot)))
        .some((candidate) => attempt(() => locate(candidate).isUpload, false)),
    );
  }

  /** The file of the first version that has one to serve. Logs why it withholds any other. `changed`: it is being overwritten. */
  async find(path: string, versionSlots: readonly number[], log: Logger): Promise<FoundFile | 'changed' | null> {
    for (const versionSlot of versionSlots)
      for (const candidate of this.#listCandidates(path, versionSlot)) {
        const place = candidate.folder + candidate.rest;
        const name = `${versionSlot} ${path}\0${place}`;
        const known = this.#recall(name, place, candidate.stats);
        if (known !== null) return { file: known, reader: new FileReader(known.state) };
        const found = await this.#check(path, candidate);
        if (found === 'changed') return found;
        if ('why' in found) {
          const { why } = found;
          warnRateLimited(log, `withheld ${why}`, { file: place }, `--static withheld a file: ${why}`, logRate);
          continue;
        }
        if (this.#known.size >= knownFilesMax) this.#known.clear();
        if (found.file.key !== null) this.#known.set(name, found.file);
        return found;
      }
    return null;
  }

  #listCandidates(path: string, versionSlot: number): readonly Candidate[] {
    const plan = this.#plans[versionSlot];
    const candidates: Candidate[] = [];
    if (plan === undefined) return candidates;
    for (const { prefix, folder } of plan.folders) {
      if (!isBelowPrefix(path, prefix)) continue;
      const rest = path.slice(prefix.length);
      try {
        const stats = statSync(folder + rest, { throwIfNoEntry: false });
        if (stats?.isFile()) candidates.push({ plan, prefix, folder, rest, stats });
      } catch (error) {
        if (isForbidden(error)) candidates.push({ plan, prefix, folder, rest, stats: null });
        else if (!isMissing(error)) throw error;
      }
    }
    return candidates;
  }

  #recall(name: string, place: string, stats: Stats | null): SiteFile | null {
    const file = this.#known.get(name);
    if (file === undefined || stats === null || !isSameFile(file.state.stats, stats)) return null;
    const nowMs = performance.now();
    if (nowMs - file.resolvedAtMs < resolveEveryMs) return file;
    if (realOf(place) !== file.state.realPath) return null;
    file.resolvedAtMs = nowMs;
    return file;
  }

  /** The file stays open from its check to its response, so a rename cannot take it away. */
  async #check(path: string, candidate: Candidate): Promise<FoundFile | { readonly why: string } | 'changed'> {
    if (candidate.stats === null) return { why: unreadable };
    const byName = explainPrivateName(candidate.rest);
    if (byName !== null) return { why: byName };
    if (isNew(candidate.stats)) await sleep(tickMs + 1);
    try {
      const { realPath, belowRoot, whyWithheld, isUpload } = locate(candidate);
      const byPlace = belowRoot === null ? leavesFolders : (explainPrivateName(belowRoot) ?? whyWithheld);
      if (byPlace !== undefined) return { why: byPlace };
      using unlessServed = new DisposableStack();
      const reader = unlessServed.use(FileReader.open(realPath));
      if (!reader.file.stats.isFile()) return 'changed';
      const file = describeFile(reader.file, linesOf(this.#typeOf(path), isUpload));
      const start = await readStart(reader);
      if (start === null) return 'changed';
      const why = explainPrivateContent(start, this.#typeOf(path));
      if (why !== null) return { why };
      unlessServed.move();
      return { file, reader };
    } catch (error) {
      if (isForbidden(error)) return { why: unreadable };
      // A deploy may have deleted its release meanwhile.
      if (isMissing(error)) return 'changed';
      throw error;
    }
  }

  #typeOf(path: string): string {
    return this.#types.contentType(extname(path)) || 'application/octet-stream';
  }
}

const listMounts = ({ folders, sandboxed }: StaticPlan): readonly string[] =>
  folders.flatMap(({ prefix, folder }) => [
    prefix,
    ...sandboxed.filter((path) => isInside(path, folder)).map((path) => prefix + path.slice(folder.length)),
  ]);

const isNew = ({ ctimeMs }: Stats): boolean => Math.abs(Date.now() - ctimeMs) < tickMs;

function describeFile(state: FileState, lines: readonly string[]): SiteFile {
  const { dev, ino, ctimeMs, size } = state.stats;
  const key = isNew(state.stats) ? null : `${dev} ${ino} ${ctimeMs} ${size}`;
  // A browser keeps the header lines of its copy, so a new sandbox needs a new tag.
  const tag = `"${size.toString(36)}-${crc32(`${key ?? randomUUID()} ${lines}`).toString(36)}"`;
  return { state, size, key, tag, lines, resolvedAtMs: performance.now() };
}

const isForbidden = (error: unknown): boolean =>
  ['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '');

function linesOf(type: string, isUpload: boolean): readonly string[] {
  const lines = ['Content-Type', type, 'X-Content-Type-Options', 'nosniff'];
  if (isUpload && !harmlessType.test(type)) return [...lines, 'Content-Security-Policy', 'sandbox'];
  return type.startsWith('image/svg') ? [...lines, 'Content-Security-Policy', "script-src 'none'"] : lines;
}

/** Null if the file has changed. */
async function readStart(reader: FileReader): Promise<string | null> {
  let start: string | null = null;
  await reader.read(0, Math.min(sniffedBytes, reader.file.stats.size), (piece) => {
    start = piece.toString('latin1');
  });
  return start;
}
