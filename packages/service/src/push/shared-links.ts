import { copyFileSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { hasLinkAbove, isInside, sqliteEndings } from '../app-files.ts';
import { Changes, realOf, statOf } from '../changes.ts';
import { holdsCode, isSameFile, readSharedList } from '../shared-files.ts';
import type { Handover } from './handover.ts';
import { isLinkToShared, listFiles, siteOf } from './release-record.ts';
import type { GitRepository } from './repository.ts';

/** Until the release serves, it keeps here the pushed files that are to replace shared ones. */
const pendingFolder = '.limpet-pending';

/** Links the shared paths into a new release. What git tracks is code, unless the operator has named it. */
export class SharedLinks {
  readonly #site: string;
  readonly #release: string;
  readonly #repository: GitRepository;
  /** Null: every line of `shared.txt` counts as named, because a person has written the list. */
  readonly #named: readonly string[] | null;
  readonly #handover: Handover;
  readonly #tracked: readonly string[];
  /** What this push has added to `shared`. */
  readonly #added = new Changes();
  /** Pushed files that replace an earlier push's in `shared`, by their place there. */
  readonly #updates = new Map<string, string>();
  /** From then on, the release's own files may be data. */
  #hasServed = false;
  /** The pushed files in whose place the release has a shared file with other content. */
  readonly unused = new Set<string>();

  /** The release must have only the files of its commit. */
  constructor(release: string, repository: GitRepository, named: readonly string[] | null, handover: Handover) {
    [this.#site, this.#release, this.#repository, this.#named] = [siteOf(release), release, repository, named];
    this.#handover = handover;
    this.#tracked = listFiles(release);
  }

  #homeOf(path: string): string {
    return join(this.#site, 'shared', path);
  }

  #isNamed(path: string): boolean {
    return this.#named?.some((one) => isInside(path, one)) ?? true;
  }

  /** Call it again after the build, which may have deleted or replaced a link. */
  link(): void {
    for (const { path, isFallback } of readSharedList(this.#site)) {
      if (hasLinkAbove(this.#release, path) || (isFallback && statOf(join(this.#release, path)))) continue;
      if (this.#named !== null && holdsCode(path, this.#tracked, this.#named))
        this.#linkData(path, [...this.#tracked, ...this.#repository.listFormerFiles(path)]);
      else this.#linkWhole(path);
    }
  }

  /** Links what `shared` has at `path`, except the copies of code: files that git knows by their name and by their content. */
  #linkData(path: string, code: readonly string[]): void {
    const home = realOf(this.#homeOf(path));
    if (home === null) return;
    const known = code.filter((file) => isInside(file, path));
    if (known.length === 0) this.#linkWhole(path);
    else if (statOf(home)?.isDirectory()) {
      const names = new Set(readdirSync(home));
      // SQLite makes these beside the real file.
      for (const name of names) for (const ending of sqliteEndings) names.delete(name + ending);
      for (const name of names) this.#linkData(join(path, name), known);
    } else if (statOf(`${home}-wal`)?.size || !this.#repository.hasContent(home)) this.#linkWhole(path);
  }

  #linkWhole(path: string): void {
    const own = join(this.#release, path);
    if (hasLinkAbove(this.#release, path)) return;
    const stat = statOf(own);
    if (isLinkToShared(this.#release, path) || (stat !== undefined && this.#hasServed)) return;
    const target = this.#hasServed ? this.#homeOf(path) : this.#handover.targetOf(path);
    if (stat !== undefined && !stat.isSymbolicLink())
      for (const file of this.#tracked.filter((one) => isInside(one, path))) this.#offer(file);
    rmSync(own, { recursive: true, force: true });
    mkdirSync(dirname(own), { recursive: true });
    symlinkSync(target, own);
  }

  /** The shared place gets what it lacks of the pushed files, and keeps its data. */
  #offer(path: string): void {
    const [own, home] = [join(this.#release, path), this.#homeOf(path)];
    if (!statOf(own)?.isFile()) return;
    const real = realOf(home);
    if (statOf(home) === undefined) {
      this.#added.makeFolder(dirname(home));
      copyFileSync(own, home);
      const copiedMs = statOf(home)?.mtimeMs;
      // A file that the app has changed meanwhile is data.
      this.#added.onUndo(() => statOf(home)?.mtimeMs === copiedMs && rmSync(home));
    } else if (real === null || isSameFile(own, real)) return;
    else if (!this.#isNamed(path) && this.#repository.hasContent(real)) {
      const kept = join(this.#release, pendingFolder, String(this.#updates.size));
      mkdirSync(dirname(kept), { recursive: true });
      renameSync(own, kept);
      this.#updates.set(real, kept);
    } else this.unused.add(path);
  }

  /** For a release that serves. It also gets what the old version has added meanwhile to a folder that holds code. */
  commit(): void {
    this.#hasServed = true;
    this.link();
    for (const [home, kept] of this.#updates) if (this.#repository.hasContent(home)) copyFileSync(kept, home);
    rmSync(join(this.#release, pendingFolder), { recursive: true, force: true });
  }

  /** Takes out of `shared` what this push has put there. */
  undo(): void {
    this.#added.undo();
  }
}
