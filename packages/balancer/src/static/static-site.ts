// Finds the file for a path. As in nginx, the lookups block, because the thread pool would cost more than they do.
import { realpathSync, type Stats, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { extname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import { type Logger, warnRateLimited } from '../log/log.ts';
import { FileReader, type FileState, isMissing, isSameFile } from './file-reader.ts';
import { explainPrivateContent, explainPrivateName } from './withheld-files.ts';

/** A file that may be served. */
export interface SiteFile extends FileState {
  /** Equal keys prove equal bytes. */
  readonly key: string;
  readonly tag: string;
  /** The header lines that say how a browser may use it. */
  readonly lines: readonly string[];
  /** When its path was last resolved, in the time of `performance.now()`. */
  resolvedAtMs: number;
}

/** A file that exists, and has not been checked. */
interface Candidate {
  readonly plan: StaticPlan;
  readonly folder: string;
  /** The path below the folder. */
  readonly rest: string;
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

const isInside = (path: string, folder: string): boolean => `${path}/`.startsWith(folder === '/' ? '/' : `${folder}/`);
const realOf = (path: string): string => attempt(() => realpathSync.native(path), path);

export const isBelowPrefix = (path: string, prefix: string): boolean =>
  path[prefix.length] === '/' && path.startsWith(prefix);

/** The folders of `--static`, in each running version of the app. Every `path` comes from `decodePath`. */
export class StaticSite {
  /** The versions have different folders, so one URL may have several files. */
  readonly isSplit: boolean;
  /** The longest comes first. */
  readonly prefixes: readonly string[];
  readonly #plans: Readonly<Record<string, StaticPlan>>;
  readonly #known = new Map<string, SiteFile>();
  /** The table of types is large, so only a site with files loads it. */
  readonly #types: { contentType(extension: string): string | false } = require('mime-types');

  /** `plans`: by version slot. */
  constructor(plans: Readonly<Record<string, StaticPlan>>) {
    const all = Object.values(plans);
    this.#plans = plans;
    this.isSplit = new Set(all.map(({ folders }) => JSON.stringify(folders))).size > 1;
    this.prefixes = all[0]?.folders.map(({ prefix }) => prefix) ?? [];
  }

  hasVersion(versionSlot: number): boolean {
    return versionSlot in this.#plans;
  }

  /** False proves that `find` would find nothing in any version. It costs one `stat` for each folder. */
  mayHave(path: string): boolean {
    for (const versionSlot in this.#plans) if (this.#listCandidates(path, Number(versionSlot)).length > 0) return true;
    return false;
  }

  /** The file of the first version that has one to serve. Logs why it withholds any other. */
  async find(path: string, versionSlots: readonly number[], log: Logger): Promise<SiteFile | null> {
    for (const versionSlot of versionSlots)
      for (const candidate of this.#listCandidates(path, versionSlot)) {
        const place = candidate.folder + candidate.rest;
        const name = `${versionSlot} ${path}\0${place}`;
        const found = this.#recall(name, place, candidate.stats) ?? (await this.#check(path, candidate));
        if (typeof found === 'string')
          warnRateLimited(log, `withheld ${found}`, { file: place }, `--static withheld a file: ${found}`, logRate);
        else if (found !== null) {
          if (this.#known.size >= knownFilesMax) this.#known.clear();
          this.#known.set(name, found);
          return found;
        }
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
        if (stats?.isFile()) candidates.push({ plan, folder, rest, stats });
      } catch (error) {
        if (isForbidden(error)) candidates.push({ plan, folder, rest, stats: null });
        else if (!isMissing(error)) throw error;
      }
    }
    return candidates;
  }

  #recall(name: string, place: string, stats: Stats | null): SiteFile | null {
    const file = this.#known.get(name);
    if (file === undefined || stats === null || !isSameFile(file.stats, stats)) return null;
    const nowMs = performance.now();
    if (nowMs - file.resolvedAtMs < resolveEveryMs) return file;
    if (realOf(place) !== file.realPath) return null;
    file.resolvedAtMs = nowMs;
    return file;
  }

  /** The file, the reason to withhold it, or null if it is gone. */
  async #check(path: string, candidate: Candidate): Promise<SiteFile | string | null> {
    if (candidate.stats === null) return unreadable;
    const byName = explainPrivateName(candidate.rest);
    if (byName !== null) return byName;
    if (Math.abs(Date.now() - candidate.stats.ctimeMs) < tickMs) await sleep(tickMs);
    // A build may replace the file meanwhile, and a deploy may delete its release.
    for (let tries = 0; tries < 3; tries++)
      try {
        const file = this.#resolve(path, candidate);
        if (file === null || typeof file === 'string') return file;
        const start = await readStart(file);
        if (start !== null) return explainPrivateContent(start, this.#typeOf(path)) ?? file;
      } catch (error) {
        if (isForbidden(error)) return unreadable;
        if (!isMissing(error)) throw error;
      }
    return null;
  }

  /** Applies the rules that depend on where the symlinks lead. */
  #resolve(path: string, { plan, folder, rest }: Candidate): SiteFile | string | null {
    // The folder is resolved only once, because a deploy may move its symlink at any moment.
    const ownRoot = realpathSync.native(folder);
    const place = ownRoot + rest;
    const realPath = realpathSync.native(place);
    const stats = statSync(realPath);
    if (!stats.isFile()) return null;
    const [root] = [ownRoot, ...plan.folders.map((one) => realOf(one.folder)), ...listSharedParts(plan, ownRoot)]
      .filter((one) => isInside(realPath, one))
      .sort((one, other) => other.length - one.length);
    if (root === undefined) return leavesFolders;
    const isBelow = (named: string): boolean =>
      [folder + rest, place].some((one) => isInside(one, named)) || isInside(realPath, realOf(named));
    const belowRoot = realPath.slice(root === '/' ? 0 : root.length);
    const why = explainPrivateName(belowRoot) ?? plan.withheld.find((one) => isBelow(one.path))?.why;
    if (why !== undefined) return why;
    const inUploads = [path, realPath.slice(root.lastIndexOf('/'))].some((one) => /\/uploads\//i.test(one));
    const lines = linesOf(this.#typeOf(path), inUploads || plan.sandboxed.some(isBelow));
    const key = `${stats.dev} ${stats.ino} ${stats.ctimeMs} ${stats.size}`;
    // A browser keeps the header lines of its copy, so a new sandbox needs a new tag.
    const tag = `"${stats.size.toString(36)}-${crc32(`${key} ${lines}`).toString(36)}"`;
    return { realPath, stats, key, tag, lines, resolvedAtMs: performance.now(), readAtMs: Number.NEGATIVE_INFINITY };
  }

  #typeOf(path: string): string {
    return this.#types.contentType(extname(path)) || 'application/octet-stream';
  }
}

/**
 * A release's `public/uploads` is a symlink to `shared/public/uploads`. So `shared/public` is a part of the folder `public`, and has only
 * what was moved out of it.
 */
function listSharedParts({ sandboxed }: StaticPlan, root: string): readonly string[] {
  const names = root.split('/').slice(1);
  const endings = names.map((_, at) => names.slice(at).join('/'));
  return sandboxed
    .filter((path) => path.endsWith('/shared'))
    .flatMap((path) => endings.map((ending) => `${realOf(path)}/${ending}`));
}

const isForbidden = (error: unknown): boolean =>
  ['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '');

function linesOf(type: string, isUpload: boolean): readonly string[] {
  const lines = ['Content-Type', type, 'X-Content-Type-Options', 'nosniff'];
  if (isUpload && !harmlessType.test(type)) return [...lines, 'Content-Security-Policy', 'sandbox'];
  return type.startsWith('image/svg') ? [...lines, 'Content-Security-Policy', "script-src 'none'"] : lines;
}

/** Null if the file has changed. */
async function readStart(file: FileState): Promise<string | null> {
  using reader = new FileReader(file);
  let start: string | null = null;
  await reader.read(0, Math.min(sniffedBytes, file.stats.size), (piece) => {
    start = piece.toString('latin1');
  });
  return start;
}
