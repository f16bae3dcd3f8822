import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { listCacheFolders } from './cache-folders.ts';

const dist = new URL('../../dist/next/', import.meta.url).href;

/** An app's folder with a build that `run` cannot write, and a run directory that it can. */
function makeApp(buildPath = '.next') {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-next-')));
  const [build, runDir] = [join(folder, buildPath), join(folder, 'run')];
  const remove = (path: string): void => {
    execFileSync('sh', ['-c', '[ ! -e "$0" ] || chmod -R u+w "$0"', path]);
    rmSync(path, { recursive: true, force: true });
  };
  onTestFinished(() => remove(folder));
  chmodSync(folder, 0o755);
  mkdirSync(runDir);
  chmodSync(runDir, 0o777);
  const rebuild = (id: string): void => {
    remove(build);
    const files = {
      BUILD_ID: id,
      'routes-manifest.json': '{}',
      'server/app/index.html': id,
      'cache/fetch-cache/a': id,
    };
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(build, path)), { recursive: true });
      writeFileSync(join(build, path), text);
    }
    execFileSync('chmod', ['-R', 'a+rX,a-w', build]);
  };
  /** Runs the code in a process of its own, which has read BUILD_ID as Next.js does. */
  const run = (code: string): unknown => {
    const program = `import fs from 'node:fs';
      import { dirname } from 'node:path';
      import { onFileCall } from '${dist}../process/file-calls.js';
      // A worker has wrapped the function before it loads these modules.
      onFileCall('readFile', () => {});
      const { withNextCache } = await import('${dist}command-variables.js');
      const { redirectNextCache } = await import('${dist}redirect-cache.js');
      if (process.getuid() === 0) process.setuid(65534);
      redirectNextCache('${runDir}');
      const at = (path) => '${build}/' + path;
      const read = (path) => fs.promises.readFile(at(path), 'utf8').catch((error) => error.code);
      const save = (path, text) => fs.promises.mkdir(dirname(at(path)), { recursive: true })
        .then(() => fs.promises.writeFile(at(path), text)).then(() => 'saved', (error) => error.code);
      await read('BUILD_ID');
      console.log(JSON.stringify(await (async () => { ${code} })()));`;
    const options = { cwd: folder, encoding: 'utf8' } as const;
    return JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', program], options));
  };
  rebuild('first');
  return { build, runDir, rebuild, run };
}

const cached = [
  'server/route-cache/k/$/index.html',
  'server/app/index.html',
  'cache/fetch-cache/a',
  'cache/images/k/1',
];
const readAll = `return Promise.all(${JSON.stringify(cached)}.map(read));`;

test('keeps what Next.js saves in a read-only build until the next build', () => {
  const { build, runDir, rebuild, run } = makeApp();
  const list = () => readdirSync(build, { recursive: true }).sort();
  const before = list();
  expect(run(readAll)).toEqual(['ENOENT', 'first', 'first', 'ENOENT']);
  expect(run(`return Promise.all(${JSON.stringify(cached)}.map((path) => save(path, 'new')));`)).toEqual(
    cached.map(() => 'saved'),
  );
  expect(run(readAll)).toEqual(cached.map(() => 'new'));
  expect(list()).toEqual(before);

  rebuild('second');
  expect(run(readAll)).toEqual(['ENOENT', 'second', 'second', 'ENOENT']);
  expect(listCacheFolders(runDir).map((folder) => folder.build)).toEqual([build]);
});

test('lets Next.js publish a file by a hard link, and list and evict images', () => {
  const seen = makeApp().run(`
    await save('server/route-cache/k/page.tmp', 'page');
    await fs.promises.link(at('server/route-cache/k/page.tmp'), at('server/route-cache/k/page'));
    await fs.promises.unlink(at('server/route-cache/k/page.tmp'));
    await Promise.all([save('cache/images/a/1', ''), save('cache/images/b/1', '')]);
    await fs.promises.rm(at('cache/images/a'), { recursive: true });
    const page = at('server/route-cache/k/page');
    return [fs.existsSync(page), fs.statSync(page).size, await fs.promises.readdir(at('cache/images'))];`);
  expect(seen).toEqual([true, 4, ['b']]);
});

test("leaves the build's code and the compiler's cache read-only", () => {
  const paths = ['server/app/page.js', 'server/chunks/a.js', 'cache/turbopack/CURRENT', 'static/a.js'];
  expect(makeApp().run(`return Promise.all(${JSON.stringify(paths)}.map((path) => save(path, '')));`)).toEqual(
    paths.map(() => 'EACCES'),
  );
});

test.each([
  ['.next', true],
  ['build', true],
  ['apps/web/.next', true],
  ['some/other/place', false],
])('decides for a command of --as-is with a build in %s whether it gets the preload', (path, isLoaded) => {
  const options = makeApp(path).run(
    "return withNextCache({ NODE_OPTIONS: '--a' }, process.cwd(), 'run').NODE_OPTIONS;",
  );
  expect(options).toMatch(isLoaded ? /^--require=".*next-cache\.cjs" --a$/ : /^--a$/);
});
