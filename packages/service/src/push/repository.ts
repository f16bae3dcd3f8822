import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, globSync, linkSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { serviceError } from '../machine/machine.ts';

/** Enough for the names of all files of a large repository. */
const outputBytesMax = 256 * 1024 * 1024;

export const receiveSettings: readonly string[] = ['receive.advertisePushOptions', 'receive.shallowUpdate'];

const keepAll = '\n* -export-ignore\n';

/** What a hook can set for its own use of git. git sets none of these. */
const ownersVariablePattern = /^GIT_(?:SSH|SSL_|ASKPASS|PROXY_|TERMINAL_|CONFIG_(?:GLOBAL|SYSTEM))/;

/** The variables of a hook would lead a build's own git to the bare repository, and name files that git deletes when it ends. */
export function dropGitVariables(): void {
  for (const name of Object.keys(process.env))
    if (name.startsWith('GIT_') && !ownersVariablePattern.test(name)) delete process.env[name];
}

/** A push brings no LFS content, so the filter that git-lfs sets up for all users would fail. */
const withoutLfs = ['process=', 'smudge=', 'required=false'].flatMap((setting) => ['-c', `filter.lfs.${setting}`]);

export interface Submodule {
  readonly path: string;
  readonly commit: string;
  /** Undefined if .gitmodules does not have it. */
  readonly url: string | undefined;
  /** With `update = none`, git does not check it out either. */
  readonly isSkipped: boolean;
}

/** The bare repository that has received a push, or has fetched a submodule. */
export class GitRepository {
  readonly folder: string;
  /** The commit of a push, to which no branch may point yet. */
  readonly #pushed: string | undefined;

  constructor(folder: string, pushed?: string) {
    this.folder = folder;
    this.#pushed = pushed;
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

  /** Lets later pushes have options, and come from a shallow clone. */
  configure(): void {
    for (const name of receiveSettings) if (this.run('config', name) !== 'true') this.run('config', name, 'true');
  }

  isAncestor(earlier: string, later: string): boolean {
    return this.run('merge-base', '--is-ancestor', earlier, later) !== null;
  }

  /** Whether a branch may point to the commit. git makes the same check. */
  hasHistoryOf(commit: string): boolean {
    return this.run('rev-list', '--objects', '--quiet', commit, '--not', '--all') !== null;
  }

  /** Whether the owner's update hook, if there is one, lets the branch move. git asks that hook only after the pre-receive hook. */
  passesUpdateHook(branch: string, before: string | null, commit: string): boolean {
    const hook = this.run('rev-parse', '--git-path', 'hooks/update') ?? '';
    const words = ['-c', '[ ! -x "$0" ] || exec "$0" "$@"', hook, branch, before ?? '0'.repeat(commit.length), commit];
    return spawnSync('/bin/sh', words, { cwd: this.folder, stdio: ['ignore', 'inherit', 'inherit'] }).status === 0;
  }

  /**
   * Links the objects of a push into the repository, as git does after the pre-receive hook. git drops its quarantine folder if the
   * connection is lost, and later pushes need the commit of a release to tell code from data.
   */
  keepObjects(quarantine: string): void {
    // git takes a pack for complete as soon as its index exists.
    for (const path of ['[0-9a-f][0-9a-f]/*', 'pack/*.pack', 'pack/*.idx'].flatMap((one) =>
      globSync(one, { cwd: quarantine }),
    )) {
      const target = join(this.folder, 'objects', path);
      mkdirSync(dirname(target), { recursive: true });
      try {
        linkSync(join(quarantine, path), target);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      }
    }
  }

  /** Empty if there is no such commit. */
  listFiles(commit: string): readonly string[] {
    return this.#list('ls-tree', '-rz', '--name-only', commit);
  }

  listSubmodules(commit: string): readonly Submodule[] {
    const entries = this.#list('ls-tree', '-rz', commit).flatMap((entry) => {
      const [, hash, path] = /^160000 commit (\w+)\t(.*)/s.exec(entry) ?? [];
      return hash === undefined || path === undefined ? [] : { path, commit: hash };
    });
    if (entries.length === 0) return [];
    const lines = this.#list('config', '-z', '--no-includes', `--blob=${commit}:.gitmodules`, '--list');
    const settings = new Map(lines.map((line) => line.split(/\n(.*)/s, 2) as [string, string]));
    return entries.map((entry) => {
      const [key = ''] =
        [...settings].find(([one, path]) => /^submodule\..*\.path$/.test(one) && path === entry.path) ?? [];
      const read = (name: string): string | undefined => settings.get(key.replace(/path$/, name));
      return { ...entry, url: read('url'), isSkipped: read('update') === 'none' };
    });
  }

  /** The files of which the commit has only a pointer to what a server of Git LFS keeps. */
  listLfsPointers(commit: string): readonly string[] {
    const names = this.#list('grep', '-lzI', '^version https://git-lfs.github.com/spec/v1$', commit);
    return names.map((name) => name.slice(commit.length + 1));
  }

  /** The files at or below `path` that any commit has had. */
  listFormerFiles(path: string): readonly string[] {
    // One by one, because the history of a shallow push cannot be read until git has accepted the push.
    return ['--all', this.#pushed ?? []]
      .flat()
      .flatMap((commits) => this.#list('log', commits, '--format=', '--name-only', '--no-renames', '-z', '--', path));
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

  /** Writes all files of the commit into the folder, or throws. */
  extract(commit: string, folder: string): void {
    const info = join(this.folder, 'info');
    const archive = join(info, `${process.pid}.tar`);
    mkdirSync(info, { recursive: true });
    // This file overrides the commit's `.gitattributes`, with which `git archive` would leave committed files out.
    const attributes = join(info, 'attributes');
    if (!existsSync(attributes) || !readFileSync(attributes, 'utf8').includes(keepAll))
      appendFileSync(attributes, keepAll);
    try {
      // No pipe, because a failure of git must count too.
      runStep('git', `--git-dir=${this.folder}`, ...withoutLfs, 'archive', `--output=${archive}`, commit);
      runStep('tar', '-x', '-f', archive, '-C', folder);
    } finally {
      rmSync(archive, { force: true });
    }
  }
}

function runStep(program: string, ...args: string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { encoding: 'utf8' });
  if (status !== 0) throw serviceError(`the commit cannot be unpacked: ${error?.message ?? stderr.trim()}`);
}
