import { join, normalize } from 'node:path';
import { isInside } from '../files/app-files.ts';
import { findDatabaseOrUploads } from '../files/file-kinds.ts';
import { readPresent, writeWhole } from '../machine/changes.ts';

const clean = (path: string): string => normalize(path).replace(/(?<=.)\/$/, '');

/** The paths that the owner has chosen to go on without, with `git push -o leave=<path>`. Later pushes leave them too. */
export class LeaveList {
  readonly file: string;
  /** By this push. */
  readonly chosen: readonly string[];
  readonly #earlier: readonly string[];
  readonly #added: Set<string>;

  constructor(site: string, chosen: readonly string[]) {
    this.file = join(site, 'leave.txt');
    this.chosen = chosen.map(clean);
    const lines = (readPresent(this.file) ?? '').split('\n').map((line) => line.trim());
    this.#earlier = lines.filter((line) => line !== '').map(clean);
    // `leave=.` is for one push, or no data would ever stop a push again.
    this.#added = new Set(this.chosen.filter((path) => path !== '.'));
  }

  /** An earlier choice of a folder does not cover a database or uploads that have appeared in it since. */
  covers(release: string, path: string): boolean {
    const data = findDatabaseOrUploads(release, path);
    const choices = this.chosen.filter((one) => isInside(path, one));
    if (data !== null && choices.some((one) => isInside(data, one))) this.#added.add(data);
    if (choices.length > 0 || this.chosen.includes('.')) return true;
    return this.#earlier.some((one) => isInside(path, one) && (data === null || isInside(one, data)));
  }

  /** Returns the paths that the file did not have yet. */
  save(): readonly string[] {
    const added = [...this.#added].filter((path) => !this.#earlier.includes(path) && !path.includes('\n'));
    if (added.length > 0) writeWhole(this.file, [...this.#earlier, ...added].map((path) => `${path}\n`).join(''));
    return added;
  }
}
