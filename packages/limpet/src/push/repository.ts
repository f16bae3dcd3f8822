import { spawnSync } from 'node:child_process';
import { serviceError } from '../service/machine.ts';

/** Enough for the names of all files of a large repository. */
const outputBytesMax = 256 * 1024 * 1024;

/** The bare repository that has received a push. */
export class GitRepository {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** Null if git fails. */
  run(...words: string[]): string | null {
    const args = [`--git-dir=${this.folder}`, '--literal-pathspecs', ...words];
    const { status, stdout } = spawnSync('git', args, { encoding: 'utf8', maxBuffer: outputBytesMax });
    return status === 0 ? stdout.replace(/\n$/, '') : null;
  }

  #list(...words: string[]): readonly string[] {
    return (this.run(...words) ?? '').split('\0').filter((name) => name !== '');
  }

  /** Empty if there is no such commit. */
  listFiles(commit: string): readonly string[] {
    return this.#list('ls-tree', '-rz', '--name-only', commit);
  }

  /** The paths at which the commit has only a reference to what another server keeps. */
  listReferences(commit: string): { readonly submodules: readonly string[]; readonly largeFiles: readonly string[] } {
    const entries = this.#list('ls-tree', '-rz', commit).filter((entry) => entry.startsWith('160000 '));
    const pointers = this.#list('grep', '-lzI', '^version https://git-lfs.github.com/spec/v1$', commit);
    return {
      submodules: entries.map((entry) => entry.slice(entry.indexOf('\t') + 1)),
      largeFiles: pointers.map((name) => name.slice(commit.length + 1)),
    };
  }

  /** The files at or below `path` that any commit has had. */
  listFormerFiles(path: string): readonly string[] {
    return this.#list('log', '--all', '--format=', '--name-only', '--no-renames', '-z', '--', path);
  }

  #hash(file: string): string | null {
    return this.run('hash-object', '--no-filters', '--', file);
  }

  /** Whether some push has brought a file with the content of `file`. */
  hasContent(file: string): boolean {
    return this.run('cat-file', '-e', this.#hash(file) ?? '') !== null;
  }

  /** Whether `file` has the content that the commit has at `path`. */
  isAsIn(commit: string, path: string, file: string): boolean {
    const blob = this.run('rev-parse', '--verify', '--quiet', `${commit}:${path}`);
    return blob !== null && blob === this.#hash(file);
  }

  extract(commit: string, folder: string): void {
    const line = 'git --git-dir="$1" archive "$2" | tar -x -C "$3"';
    const { status, stderr } = spawnSync('sh', ['-c', line, '-', this.folder, commit, folder], { encoding: 'utf8' });
    if (status !== 0) throw serviceError(`the commit cannot be unpacked: ${stderr.trim()}`);
  }
}
