import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt, printable } from '@limpet/core';
import { ShellCommand } from '@limpet/system';
import { statOf } from '../machine/changes.ts';
import { tryProgram } from '../machine/machine.ts';
import { GitRepository, type Submodule } from './repository.ts';

/*
 * A push brings only the hashes of its submodules. Each is fetched into a repository of its own, which gets the hash as its name when it
 * is complete. So a killed fetch leaves nothing that counts, and a push that changes no submodule needs no other server.
 */

/** Why a push cannot have one of its submodules, and what to do about it. */
export class SubmoduleError extends Error {}

export interface SubmoduleRequest {
  readonly repository: GitRepository;
  readonly commit: string;
  /** Whether the submodule at this path of the release is to be checked out. */
  isWanted(path: string): boolean;
  say(line: string): void;
  /** For each submodule. */
  readonly limitMs?: number;
}

/** What a release lacks of its commit, by its paths in the release. */
export interface MissingFiles {
  readonly emptySubmodules: readonly string[];
  readonly lfsPointers: readonly string[];
}

/** A commit that the release has at `path`. The pushed commit has no `url`. */
interface Source {
  readonly repository: GitRepository;
  readonly commit: string;
  readonly path: string;
  readonly url?: string;
}

const fetchMsMax = 5 * 60_000;
const errorLinesMax = 6;

/** Writes the files of the submodules, and of theirs, into a release that has the files of the commit. Throws SubmoduleError. */
export async function checkOutSubmodules(request: SubmoduleRequest, release: string): Promise<MissingFiles> {
  const cache = join(request.repository.folder, 'limpet-submodules');
  const sources: Source[] = [{ repository: request.repository, commit: request.commit, path: '' }];
  const emptySubmodules: string[] = [];
  // The loop also visits what it adds.
  for (const parent of sources)
    for (const submodule of parent.repository.listSubmodules(parent.commit)) {
      const [path, { commit }] = [join(parent.path, submodule.path), submodule];
      if (submodule.isSkipped || !request.isWanted(path)) {
        emptySubmodules.push(path);
        continue;
      }
      const url = chooseUrl(parent, submodule, path);
      const source = { repository: new GitRepository(join(cache, commit)), commit, path, url };
      if (statOf(source.repository.folder) === undefined) await fetchCommit(request, source, cache, parent);
      source.repository.extract(commit, join(release, path));
      sources.push(source);
    }
  for (const name of attempt(() => readdirSync(cache), []))
    if (!sources.some(({ commit }) => commit === name)) rmSync(join(cache, name), { recursive: true, force: true });
  const lfsPointers = sources.flatMap(({ repository, commit, path }) =>
    repository.listLfsPointers(commit).map((file) => join(path, file)),
  );
  return { emptySubmodules, lfsPointers };
}

function chooseUrl(parent: Source, { url }: Submodule, path: string): string {
  const refuse = (why: string): Error => new SubmoduleError(printable(`the submodule ${path} ${why}`));
  if (!url)
    throw refuse(
      `has no URL in .gitmodules. Add it there, or run ${formatCommand(['git', 'rm', '--cached', path])} and commit its files as ordinary files`,
    );
  if (/^(?:\/|[^/]+:)/.test(url)) return url;
  if (parent.url === undefined || !/^\.\.?\//.test(url))
    throw refuse(
      `has the relative URL ${url}, and the server does not know where your repository comes from. Run ${formatCommand(['git', 'submodule', 'set-url', path])} <its full URL>, and commit that`,
    );
  // As in git, each `../` takes one name off the parent's URL, which may have the form `host:name`.
  return url
    .split('/')
    .filter((name) => name !== '.' && name !== '')
    .reduce(
      (base, name) => (name === '..' ? base.replace(/\/?[^/:]+\/*$/, '') : base.replace(/(?<!:)$/, '/') + name),
      parent.url.replace(/\/+$/, ''),
    );
}

async function fetchCommit(
  { say, limitMs = fetchMsMax }: SubmoduleRequest,
  { repository, commit, path, url }: Required<Source>,
  cache: string,
  parent: Source,
): Promise<void> {
  const shownUrl = url.replace(/^(https?:\/\/)[^/]*@/i, '$1');
  say(printable(`Fetching the submodule ${path} from ${shownUrl}`));
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(join(cache, 'draft-'));
  const git = (...words: readonly string[]): string => formatCommand(['git', `--git-dir=${draft}`, ...words]);
  const format = `--object-format=${commit.length > 40 ? 'sha256' : 'sha1'}`;
  tryProgram(['git', 'init', '--bare', '--template=', format, draft], { env: process.env });
  const fetch = ['-c', 'gc.auto=0', '-c', 'maintenance.auto=false', 'fetch', '--quiet', '--no-tags'];
  const line = [
    `${git(...fetch, '--depth=1', '--', url, commit)} 2>/dev/null && exit`,
    // An older server sends no commit by its hash, and one that has only files sends no shallow history.
    `${git(...fetch, '--', url, '+refs/heads/*:refs/heads/*', '+refs/tags/*:refs/tags/*')} || exit`,
    `${git('cat-file', '-e', commit)} || { echo 'That repository has no commit ${commit}. Push the submodule first.' >&2; exit 1; }`,
  ].join('\n');
  const env = {
    ...process.env,
    // The command has no terminal either, so ssh cannot ask.
    GIT_TERMINAL_PROMPT: '0',
    SSH_ASKPASS_REQUIRE: 'never',
    // Another project's .gitmodules must not bring a repository of this server into the release.
    ...(parent.url?.match(/^(?!file:)[^/]+:/) && { GIT_PROTOCOL_FROM_USER: '0' }),
  };
  const command = new ShellCommand(line, { cwd: cache, env, stdio: ['ignore', 'ignore', 'pipe'] });
  const output = command.shell.stderr === null ? '' : readAll(command.shell.stderr);
  const timer = setTimeout(() => command.signal('SIGKILL'), limitMs);
  const { code, signal } = await command.exited.finally(() => clearTimeout(timer));
  // A daemon, such as that of a credential helper, would keep the pipe open.
  await command.kill();
  if (code === 0) return renameSync(draft, repository.folder);
  rmSync(draft, { recursive: true, force: true });
  const lines = (await output).replaceAll(url, shownUrl).split(/[\r\n]+/);
  for (const one of lines.filter(Boolean).slice(-errorLinesMax)) say(`  ${printable(one)}`);
  const user = userInfo().username;
  const check = formatCommand(['runuser', '-u', user, '--', 'git', 'ls-remote', shownUrl]);
  throw new SubmoduleError(
    printable(
      `the submodule ${path} could not be fetched${signal === 'SIGKILL' ? ` within ${limitMs / 1_000} seconds` : ''}. Give .gitmodules a public https URL, or give the user ${user} a key for that repository. To try the access, run on the server, as root: ${check}`,
    ),
  );
}
