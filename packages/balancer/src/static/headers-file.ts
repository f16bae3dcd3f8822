import { lstatSync, type Stats } from 'node:fs';
import { readText } from '@limpet/config';
import { attempt } from '@limpet/core';
import { type FileName, locate } from './file-place.ts';
import { isSameFile } from './file-reader.ts';
import { type ParsedRules, parseHeaderRules } from './header-rules.ts';

const noRules: ParsedRules = { rules: [], problems: [] };

/** The `_headers` file at the top of one folder of `--static`. */
export class HeadersFile {
  readonly path: string;
  /** The same object for as long as the file is the same. */
  parsed = noRules;
  /** In the time of `performance.now()`. */
  checkedAtMs = Number.NEGATIVE_INFINITY;
  readonly #name: FileName;
  #stats: Stats | undefined;

  /** `root` is the real path of the folder, so the rules stay with their release. */
  constructor({ plan, prefix }: Pick<FileName, 'plan' | 'prefix'>, root: string) {
    this.path = `${root}/_headers`;
    this.#name = { plan, prefix, folder: root, rest: '/_headers' };
  }

  /** Reads the file if it has changed, and returns whether it has. */
  update(): boolean {
    const [before, now] = [this.#stats, attempt(() => lstatSync(this.path, { throwIfNoEntry: false }), undefined)];
    this.checkedAtMs = performance.now();
    if (before === now || (before && now && isSameFile(before, now))) return false;
    this.#stats = now;
    this.parsed = now === undefined ? noRules : this.#read(now);
    return true;
  }

  #read(stats: Stats): ParsedRules {
    // A visitor may have uploaded it.
    if (attempt(() => locate(this.#name).isUpload, stats.isFile())) return noRules;
    if (!stats.isFile()) return { rules: [], problems: ['it must be a file, and not a symlink or a folder'] };
    try {
      return parseHeaderRules(readText(this.path));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      return { rules: [], problems: [code === 'EACCES' ? "Limpet's user may not read it" : message] };
    }
  }
}
