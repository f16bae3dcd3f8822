import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { GitRepository } from './repository.ts';
import { checkOutSubmodules, type SubmoduleRequest } from './submodules.ts';

const functions = `export GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@localhost GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@localhost
save() { git init -q $1; echo $2 >$1/$1.txt; git -C $1 add $1.txt; git -C $1 commit -qm a; git -C $1 update-server-info; }
point() {
  git -C $1 update-index --add --cacheinfo "160000,$(git -C $2 rev-parse HEAD),$3"
  git -C $1 config -f .gitmodules "submodule.a.$2.path" "$3"; git -C $1 config -f .gitmodules "submodule.a.$2.url" "$4"
  git -C $1 add .gitmodules; save $1 pinned
}`;

/** The repositories `site`, `theme` and `icons`. `point parent child path url` commits the child's HEAD as a submodule. */
function makeRepositories() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const sh = (script: string): unknown => execFileSync('sh', ['-ec', `${functions}\n${script}`], { cwd: folder });
  sh('for name in site theme icons; do save $name first; done');
  const said: string[] = [];
  const checkOut = async (options: Partial<SubmoduleRequest> = {}) => {
    const [repository, release] = [new GitRepository(join(folder, 'site/.git')), mkdtempSync(join(folder, 'release'))];
    repository.extract('HEAD', release);
    const request = { repository, commit: 'HEAD', isWanted: () => true, say: (line: string) => said.push(line) };
    const missing = await checkOutSubmodules({ ...request, ...options }, release);
    const files = globSync('*/**/*.txt', { cwd: release }).sort();
    return { ...missing, files: files.map((file) => `${file} ${readFileSync(join(release, file), 'utf8').trim()}`) };
  };
  const serveFiles: RequestListener = ({ url = '' }, response) => {
    const file = join(folder, url.replace(/\?.*/, ''));
    response.writeHead(existsSync(file) ? 200 : 404).end(existsSync(file) ? readFileSync(file) : '');
  };
  return { folder, sh, said, checkOut, serveFiles };
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe('the submodules of a push', () => {
  test('have their pushed commits, also nested ones, and are not fetched again until they change', async () => {
    const { folder, sh, checkOut } = makeRepositories();
    sh(
      'point theme icons icons ../icons; point site theme "themes/a b" $PWD/theme; save theme later; save icons later',
    );
    const files = ['themes/a b/icons/icons.txt first', 'themes/a b/theme.txt pinned'];
    expect((await checkOut()).files).toEqual(files);
    sh('mv theme gone');
    expect((await checkOut()).files).toEqual(files);
    sh('mv gone theme; point site theme "themes/a b" file://$PWD/theme');
    expect((await checkOut()).files).toContain('themes/a b/theme.txt later');
    expect(globSync('site/.git/limpet-submodules/*', { cwd: folder })).toHaveLength(2);
  });

  test('come from a server that has only files, which may not name a repository of this machine', async () => {
    const { sh, said, checkOut, serveFiles } = makeRepositories();
    const url = `http://${await serve(serveFiles)}/theme/.git`;
    sh(`point site theme theme ${url}; save theme later`);
    expect((await checkOut()).files).toEqual(['theme/theme.txt first']);
    sh(`point theme icons icons $PWD/icons; point site theme theme ${url}`);
    await expect(checkOut()).rejects.toThrow('theme/icons could not be fetched');
    expect(said.join()).toContain("transport 'file' not allowed");
  });

  test('stay empty if they are not wanted, or have update = none', async () => {
    const { sh, checkOut } = makeRepositories();
    sh('git -C site config -f .gitmodules submodule.a.icons.update none');
    sh('point site theme theme ../theme; point site icons icons ../icons');
    const result = await checkOut({ isWanted: (path) => path !== 'theme' });
    expect(result).toMatchObject({ files: [], emptySubmodules: ['icons', 'theme'] });
  });

  test.each([
    ['../theme', /relative URL.*git submodule set-url theme/],
    ['--upload-pack=false', /relative URL/],
    ['', /has no URL.*git rm --cached theme/],
    ['$PWD/icons', /has no commit.*could not be fetched/s],
    ['$PWD/missing', /does not appear to be a git repository.*git ls-remote/s],
  ])('are refused with the URL "%s"', async (url, message) => {
    const { sh, said, checkOut } = makeRepositories();
    sh(`point site theme theme "${url}"`);
    const error = await checkOut().then(() => expect.unreachable(), String);
    expect([...said, error].join('\n')).toMatch(message);
  });

  test('ask for no password, print none, and are given up if the server is silent', async () => {
    const { sh, said, checkOut } = makeRepositories();
    const closed = await serve((_, response) => response.writeHead(401, { 'www-authenticate': 'Basic' }).end());
    sh(`point site theme theme http://${closed}/theme`);
    await expect(checkOut()).rejects.toThrow('could not be fetched.');
    expect(said.join()).toContain('terminal prompts disabled');
    sh(`point site theme theme http://ann:hunter2@${await serve(() => {})}/theme`);
    await expect(checkOut({ limitMs: 300 })).rejects.toThrow(/^(?!.*hunter2).*within 0\.3 seconds/);
    expect(said.join()).not.toContain('hunter2');
  });
});
