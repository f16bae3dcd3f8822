// Finds the file for a path. As in nginx, the lookups block, because the thread pool would cost more than they do.
import { randomUUID } from 'node:crypto';
import { type Stats, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import { type Logger, warnRateLimited } from '../log/log.ts';
import { hostNameOf } from '../rules/choose-pool.ts';
import { checkFile, typeOf } from './check-file.ts';
import { describeHeaders, type FileFacts, type FileHeaders } from './file-headers.ts';
import { type FileName, type FilePlace, isInside, locate, realOf } from './file-place.ts';
import { FileReader, type FileState, isForbidden, isMissing, isSameFile } from './file-reader.ts';
import type { ParsedRules } from './header-rules.ts';
import { HeadersFile } from './headers-file.ts';
import { isBelowPrefix, listLenientNames } from './url-paths.ts';

/** A file that may be served. */
export interface SiteFile extends FileFacts {
  readonly state: FileState;
  /** Equal keys prove equal bytes. Null if the file is so new that the next write could leave the same times. */
  readonly key: string | null;
  readonly headersFile: HeadersFile;
  /** The headers of its last response. */
  last: { readonly parsed: ParsedRules; readonly host: string; readonly headers: FileHeaders } | null;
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
/** Each release has one for each folder. */
const headersFilesMax = 64;
/** A folder can be moved, and replaced with a symlink, without any change to its files. */
const resolveEveryMs = 1_000;
/** The clock of a file system ticks at least this often. Two writes within one tick leave the same times. */
const tickMs = 20;
const logRate = { most: 10, everyMs: 600_000 };
const plainPage = /^(?:\/[a-z\d_-][a-z\d_.-]*)*\/?$/;
const once = { most: 1, everyMs: Number.POSITIVE_INFINITY };
const sandboxesPage =
  '--static has sandboxed a page as an upload, so its scripts do not run. If the page is your own, move it out of the folders that are named uploads, shared or writable';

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
  readonly #headersFiles = new Map<string, HeadersFile>();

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

  /** Whether the path needs no decoding, and is outside the known places of uploads. */
  isPlainPage(written: string): boolean {
    const path = written.toLowerCase();
    if (!plainPage.test(path) || path.includes('/uploads')) return false;
    return !this.#mounts.some((mount) => path.startsWith(mount.toLowerCase()));
  }

  /**
   * Whether an app may take this path, as the client has written it, for a file that Limpet would sandbox. A path without the file's ending
   * may just as well be a page of the app, so it counts only if the response `isOf` that file.
   */
  namesUpload(written: string, isOf: (file: Stats) => boolean): boolean {
    const hasUpload = (path: string, isSent = (_: Stats): boolean => true): boolean =>
      Object.keys(this.#plans)
        .flatMap((versionSlot) => this.#listCandidates(path, Number(versionSlot)))
        .some((one) => one.stats !== null && isSent(one.stats) && attempt(() => locate(one).isUpload, false));
    return listLenientNames(written, this.#mounts).some(
      (path) => hasUpload(path) || hasUpload(`${path}.html`, isOf) || hasUpload(`${path}/index.html`, isOf),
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
        if (candidate.stats !== null && isNew(candidate.stats)) await sleep(tickMs + 1);
        const verdict = await checkFile(candidate);
        if (verdict.kind === 'changed') return 'changed';
        if (verdict.kind === 'public') {
          const file = this.#describe(versionSlot, candidate, verdict.place, verdict.reader.file, log);
          if (file.key !== null) this.#known.set(name, file);
          return { file, reader: verdict.reader };
        }
        const text = `--static withheld a file: ${verdict.why}`;
        const remedy = verdict.by === 'guess' ? '. To serve it, pass its path to --publish' : '';
        warnRateLimited(log, text, { file: place }, text + remedy, logRate);
      }
    return null;
  }

  /** `missingPath`: the requested path, if the file stands in for a missing one. */
  headersOf(file: SiteFile, host: string, missingPath: string | null, log: Logger): FileHeaders {
    const { headersFile, last } = file;
    // So the rules are read whenever a file is new, and otherwise once a second.
    if (headersFile.checkedAtMs <= file.resolvedAtMs && headersFile.update())
      for (const problem of headersFile.parsed.problems.slice(0, 1))
        warnRateLimited(
          log,
          '_headers',
          { file: headersFile.path },
          `--static skips a part of _headers: ${problem}`,
          logRate,
        );
    const { parsed } = headersFile;
    const isPlain = parsed.rules.length === 0;
    if (!isPlain && missingPath !== null) return describeHeaders(file, parsed.rules, hostNameOf(host), missingPath);
    if (last?.parsed === parsed && (isPlain || last.host === host)) return last.headers;
    file.last = { parsed, host, headers: describeHeaders(file, parsed.rules, hostNameOf(host), null) };
    return file.last.headers;
  }

  #describe(versionSlot: number, name: FileName, place: FilePlace, state: FileState, log: Logger): SiteFile {
    if (this.#known.size >= knownFilesMax) this.#known.clear();
    if (this.#headersFiles.size >= headersFilesMax) this.#headersFiles.clear();
    const { prefix, rest, plan } = name;
    const { ownRoot, isUpload, realPath } = place;
    const { dev, ino, ctimeMs, size } = state.stats;
    const key = isNew(state.stats) ? null : `${dev} ${ino} ${ctimeMs} ${size}`;
    const type = typeOf(rest);
    if (isUpload && !plan.isAlone && type.startsWith('text/html'))
      warnRateLimited(log, sandboxesPage, { file: realPath }, sandboxesPage, once);
    const headersFile = this.#headersFiles.getOrInsertComputed(
      `${versionSlot} ${prefix}\0${ownRoot}`,
      () => new HeadersFile(name, ownRoot),
    );
    const facts = { path: prefix + rest, prefix, type, size, identity: key ?? randomUUID(), isUpload };
    return { ...facts, state, key, headersFile, last: null, resolvedAtMs: performance.now() };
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
}

const listMounts = ({ folders, sandboxed }: StaticPlan): readonly string[] =>
  folders.flatMap(({ prefix, folder }) => [
    ...(prefix !== '' || sandboxed.some((path) => isInside(folder, path)) ? [prefix] : []),
    ...sandboxed.filter((path) => isInside(path, folder)).map((path) => prefix + path.slice(folder.length)),
  ]);

const isNew = ({ ctimeMs }: Stats): boolean => Math.abs(Date.now() - ctimeMs) < tickMs;
