import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { resolveApp } from './app-command.ts';

let folder = '';
beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'limpet command ñ-')));
  write('app.js');
  write('src/main.ts');
  write('node_modules/tsx/loader.mjs');
  write('node_modules/tsx/package.json', '{"name":"tsx","exports":{".":"./loader.mjs"}}');
  write('node_modules/.bin/prisma');
  symlinkSync(write('node_modules/next/dist/bin/next', '#!/usr/bin/env node\n'), at('node_modules/.bin/next'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const at = (path: string): string => join(folder, path);
function write(path: string, text = ''): string {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text);
  return at(path);
}
const resolve = (words: readonly string[], rest: readonly string[] = [], nodeArgs: readonly string[] = []) =>
  resolveApp({ words, rest, folder, environment: { GREETING: 'good day', FLAGS: '-a -b' } }, { port: 8080, nodeArgs });
const writeScripts = (scripts: object): string =>
  write('package.json', `\uFEFF${JSON.stringify({ name: 'shop', version: '1.2.3', scripts })}`);
function resolveScript(start: string, others: object = {}) {
  writeScripts({ start, ...others });
  return resolve(['npm', 'start']);
}
const tsx = (): readonly string[] => ['--import', pathToFileURL(at('node_modules/tsx/loader.mjs')).href];

describe('a command after limpet start', () => {
  test.each([
    [['npm', 'start'], []],
    [['npm start'], []],
    [['npm'], ['start']],
    [[], ['npm', '-s', 'start']],
    [['npm', 'run', 'start'], []],
    [['pnpm', 'start'], []],
    [['yarn', 'run', 'start'], []],
    [['node --run start'], []],
    [['.'], []],
  ])('finds the start script for %j -- %j', (words, rest) => {
    writeScripts({ start: 'node app.js one' });
    const env = { npm_package_version: '1.2.3', npm_lifecycle_event: 'start' };
    expect(resolve(words, rest)).toMatchObject({ file: at('app.js'), nodeArgs: [], args: ['one'], env, cwd: folder });
  });

  test('runs the command of a package with its arguments', () => {
    const next = { file: at('node_modules/.bin/next'), args: ['start', '-H', 'localhost'], cwd: null };
    for (const words of [
      ['next', 'start'],
      ['npx', 'next', 'start'],
      ['node_modules/.bin/next', 'start'],
    ])
      expect(resolve(words, ['-H', 'localhost'])).toMatchObject(next);
  });

  test('loads tsx into the worker instead of running its launcher', () => {
    const main = { file: at('src/main.ts'), nodeArgs: tsx(), args: [] };
    expect(resolve(['tsx', 'src/main.ts'])).toMatchObject(main);
    write('node_modules/.bin/tsx');
    expect(resolve(['node_modules/.bin/tsx'], ['src/main.ts'])).toMatchObject(main);
  });

  test('adds no tsx to a loader that the user has chosen', () => {
    expect(resolve(['src/main.ts'], [], ['-r', 'ts-node/register']).nodeArgs).toEqual([]);
  });

  test('prefers a file to a command of the same name, and main to the start script', () => {
    expect(resolve(['next']).file).toBe(at('node_modules/.bin/next'));
    const file = write('next.js');
    expect(resolve(['next']).file).toBe(file);
    write('package.json', '{"main":"next.js","scripts":{"start":"node app.js"}}');
    expect(resolve(['.']).file).toBe(file);
  });

  test('refuses a word after a file, and suggests a file for a typo', () => {
    expect(() => resolve(['app.js', '4'])).toThrow('"4" is an unexpected argument');
    expect(() => resolve(['ap.js'])).toThrow('did you mean');
    expect(() => resolve(['my app.js'])).toThrow('there is no such file');
  });

  test("follows Yarn's shim to the file of the package", () => {
    const file = at('node_modules/next/dist/bin/next');
    write('xfs-1/site', `#!/bin/sh\nexec "/usr/bin/node" '${file}' "$@"\n`);
    const environment = { PATH: at('xfs-1'), BERRY_BIN_FOLDER: at('xfs-1') };
    const found = resolveApp({ words: ['site', 'start'], rest: [], folder, environment }, { port: 8080, nodeArgs: [] });
    expect(found).toMatchObject({ file, args: ['start'] });
  });

  test("follows pnpm's shim to the file of the package", () => {
    const shim = `#!/bin/sh
basedir=$(dirname "$(echo "$0" | sed -e 's,\\\\,/,g')")
if [ -z "$NODE_PATH" ]; then
  export NODE_PATH="/store/a:/store/b"
fi
if [ -x "$basedir/node" ]; then
  exec "$basedir/node"  "$basedir/../next/dist/bin/next" "$@"
else
  exec node  "$basedir/../next/dist/bin/next" "$@"
fi
`;
    write('node_modules/.bin/site', shim);
    const found = {
      file: at('node_modules/next/dist/bin/next'),
      args: ['start'],
      env: { NODE_PATH: '/store/a:/store/b' },
    };
    expect(resolve(['site', 'start'])).toMatchObject(found);
    expect(resolve(['node_modules/.bin/site'], ['start'])).toMatchObject(found);
  });

  test('follows the shim of pnpm 12, whose paths are relative to its folder', () => {
    const shim = `#!/bin/sh
basedir_abs=$(CDPATH= cd -P -- "$basedir" && pwd -P) || exit $?
if [ -z "$NODE_PATH" ]; then
  export NODE_PATH="$basedir_abs"/'../a':"$basedir_abs"/'../b'
else
  export NODE_PATH="$basedir_abs"/'../a':"$basedir_abs"/'../b':"$NODE_PATH"
fi
if [ -n "$msys" ] && command -v node >/dev/null 2>&1; then
  exec node  "$basedir_win"/'../next/dist/bin/next' "$@"
else
  exec node  "$basedir_abs"/'../next/dist/bin/next' "$@"
fi
`;
    write('node_modules/.bin/twelve', shim);
    expect(resolve(['twelve', 'start'])).toMatchObject({
      file: at('node_modules/next/dist/bin/next'),
      args: ['start'],
      env: { NODE_PATH: `${at('node_modules/.bin')}/../a:${at('node_modules/.bin')}/../b` },
    });
  });

  test('says that a file is a shell script or another program', () => {
    write('run', '#!/usr/bin/env bash\r\nset -e\r\n./migrate\r\nexec node app.js "$@"\r\n');
    for (const words of [['run'], ['bash', 'run']])
      expect(() => resolve(words)).toThrow(/is a shell script, .*: limpet start --as-is 'bash run'$/);
    chmodSync(at('run'), 0o755);
    expect(() => resolve(['run'], ['a'])).toThrow(/: limpet start --as-is '\.\/run a'$/);
    expect(() => resolve(['./run -p $PORT'])).toThrow(/: limpet start --as-is '\.\/run -p \$PORT'$/);
    write('binary', '\x7fELF\0\0');
    expect(() => resolve(['binary'])).toThrow(/is not a Node program, .*: limpet start --as-is \.\/binary$/);
    write('shop.py', 'import http');
    expect(() => resolve(['shop.py'])).toThrow(/is not a Node program, .*: limpet start --as-is 'python3 shop\.py'$/);
    const both = write('both', '#!/bin/sh\n":" //; exec node "$0" "$@"\n');
    expect(resolve(['both']).file).toBe(both);
  });
});

describe('a start script', () => {
  test("keeps Node's flags, variables and quotes", () => {
    const script = `cross-env A=1 B="x y" node -r ./a.cjs --max-old-space-size=300 --env-file .env app '$A' "$GREETING!" $FLAGS $NONE -p \${PORT:-3000} a\\ b # why`;
    expect(resolveScript(script)).toMatchObject({
      file: at('app.js'),
      nodeArgs: ['-r', './a.cjs', '--max-old-space-size=300', '--env-file=.env'],
      args: ['$A', 'good day!', '-a', '-b', '-p', '8080', 'a b'],
      env: { A: '1', B: 'x y' },
    });
  });

  test('may change the folder, export variables and call another script', () => {
    write('server/package.json', '{"scripts":{"serve":"node ."}}');
    const file = write('server/index.js');
    const found = resolveScript('export A=1 && cd server && npm run serve -- "a && b"');
    expect(found).toMatchObject({ file, args: ['a && b'], env: { A: '1' }, cwd: at('server') });
  });

  test.each([
    ['next dev --turbo', 'next dev serves from a child process'],
    ['nest start', 'nest is a launcher'],
    ['prisma migrate deploy && next start', 'it runs "prisma migrate deploy" before the app'],
    ['nodemon --watch src -e js,json app.js', 'nodemon is a launcher'],
    ['concurrently npm:start:*', 'only a shell can run'],
    ['concurrently "node app.js" "node worker.js"', 'concurrently is a launcher'],
    ['tsx watch src/main.ts', 'tsx in watch mode is a launcher'],
    ['node --watch app.js', 'node in watch mode is a launcher'],
    ['dotenv -e .env.live -- node app.js', 'dotenv is a launcher'],
    ['node app.js 2>&1 | pino-pretty', 'only a shell can run'],
    ['node worker.js & node app.js', 'only a shell can run'],
    ['npm start --workspace=api', 'Limpet does not know "--workspace=api" of npm'],
  ])('names the whole command with --as-is for "%s"', (script, cause) => {
    expect(() => resolveScript(script)).toThrow(expect.objectContaining({ code: 'LIMPET_APP_FILE' }));
    expect(() => resolveScript(script)).toThrow(cause);
    expect(() => resolveScript(script)).toThrow(/: limpet start --as-is 'npm start'$/);
  });

  test('names the file for a process manager, whose place Limpet takes', () => {
    expect(() => resolveScript('pm2-runtime start app.js -i 4')).toThrow(': limpet start app.js (docs/migration.md');
  });

  test('does not omit its prestart script', () => {
    expect(() => resolveScript('node app.js', { prestart: 'tsc' })).toThrow(
      /it runs "npm run prestart" before the app, .*: limpet start --as-is 'npm start'$/,
    );
  });

  test.each([
    ['npm start', 'call each other in an endless loop'],
    ['limpet start app.js', 'it starts Limpet itself'],
    ['node app.js || true', 'only a shell can run'],
    ['node "$(ls)"', 'only a shell can run'],
    ['node "app.js', 'only a shell can run'],
    ['npm run strat', 'has no script "strat"'],
    ['missing serve', 'there is no command missing'],
    ['node -e 1', 'node needs a file'],
    ['', 'it names no program'],
  ])('refuses "%s" with the cause', (script, cause) => {
    expect(() => resolveScript(script)).toThrow(cause);
  });
});

describe('a start script that goes through another program', () => {
  test.each([
    ['sh -c "node app.js one"', 'app.js'],
    ['cross-env-shell "node app.js one"', 'app.js'],
    ['npm exec next one', 'node_modules/.bin/next'],
    ['npx --yes next one', 'node_modules/.bin/next'],
    ['yarn next one', 'node_modules/.bin/next'],
  ])('runs the app of %s', (script, file) => {
    expect(resolveScript(script)).toMatchObject({ file: at(file), args: ['one'] });
  });

  test.each([
    ['cd gone && node app.js', 'there is no folder'],
    ['npm run', 'npm needs a script'],
    ['npx --offline next', 'Limpet does not know "--offline" of npx'],
    ['sh -e', 'sh needs a file here'],
  ])('says why it refuses %s', (script, why) => {
    expect(() => resolveScript(script)).toThrow(why);
  });

  test('passes the flags of tsx to its loader', () => {
    const env = { TSX_TSCONFIG_PATH: 'other.json', TSX_DISABLE_CACHE: '1' };
    expect(resolveScript('tsx --tsconfig other.json --no-cache src/main.ts')).toMatchObject({ env });
  });
});

describe('a command with --as-is', () => {
  const take = (words: readonly string[], rest: readonly string[] = []) =>
    resolveApp({ words, rest, folder, environment: {} }, { port: 8080, nodeArgs: [], asIs: true });

  test.each([
    [['gunicorn -b 127.0.0.1:$PORT shop.wsgi'], [], 'gunicorn -b 127.0.0.1:$PORT shop.wsgi'],
    [['npm', 'start'], [], 'npm start'],
    [['npm', 'run', 'serve'], ['--read-only'], 'npm run serve -- --read-only'],
    [['./run $PORT'], ['a b', '$HOME'], "./run $PORT 'a b' '$HOME'"],
    [[], ['java', '-jar', 'my shop.jar'], "java -jar 'my shop.jar'"],
  ])('is the line for the shell, for %j -- %j', (words, rest, command) => {
    expect(take(words, rest)).toMatchObject({ command, file: folder, cwd: folder });
  });

  test("has the user's -- in the advice for a loaded app only where npm needs it", () => {
    write('package.json', '{"scripts":{"serve":"node app.js"}}');
    const lineOf = (words: readonly string[]) =>
      resolveApp({ words, rest: ['-v'], folder, environment: {} }, { port: 8080, nodeArgs: [] }).line;
    expect(lineOf(['npm', 'run', 'serve'])).toBe('npm run serve -- -v');
    expect(lineOf(['node', 'app.js'])).toBe('node app.js -v');
  });

  test('is refused if it is empty', () => {
    expect(() => take([' '])).toThrow('--as-is needs one');
  });

  test.each([
    [['app.js'], 'node app.js'],
    [['next', 'start'], 'next start'],
    [['server'], 'cd server && npm start'],
  ])('is known for a loaded %j, in case that turns out to need it', (words, line) => {
    write('server/package.json', '{"scripts":{"start":"node ../app.js"}}');
    expect(resolve(words).line).toBe(line);
  });
});
