import { mkdirSync, mkdtempSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { FileWatch } from './file-watch.ts';
import { findSyntaxError } from './watch-app.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-watch-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function write(...paths: readonly string[]): void {
  for (const path of paths) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), 'x');
  }
}

test('reports changed code once, also in a new folder, and ignores other files', async () => {
  write('app.js', 'lib/a.ts', 'node_modules/b/index.js', '.git/c.json', 'run/d.json', 'uploads/e.json');
  const ignored = [join(folder, 'run'), join(folder, 'uploads')];
  const told: string[][] = [];
  const watch = await new Promise<FileWatch>((resolve) => {
    const changed = (paths: ReadonlySet<string>): void => {
      told.push([...paths].map((path) => relative(folder, path)).sort());
      resolve(made);
    };
    const made = new FileWatch({ folder, lists: join(folder, 'run/lists'), ignored, changed });
    write('node_modules/b/index.js', '.git/c.json', 'run/d.json', 'uploads/e.json', 'photo.png');
    write('lib/a.ts', 'pages/deep/new.js', '.env.local');
  });
  watch.close();
  expect(told).toEqual([['.env.local', 'lib/a.ts', 'pages/deep/new.js']]);
});

test('ignores a run directory that is named through a link, and what an earlier run has left in .next', async () => {
  write('app/.next/server/page.js', 'app/.config/hidden.js', 'app/run/lists/n1');
  symlinkSync('app', join(folder, 'link'));
  const loaded = ['.next/server/page.js', '.config/hidden.js'].map((name) => join(folder, 'app', name));
  for (const path of loaded) utimesSync(path, 1, 1);
  writeFileSync(join(folder, 'app/run/lists/n1'), loaded.map((path) => `${JSON.stringify({ path })}\n`).join(''));
  const run = join(folder, 'link/run');
  let told: readonly string[] = [];
  const watch = new FileWatch({
    folder: join(folder, 'app'),
    lists: join(run, 'lists'),
    ignored: [run],
    changed(paths) {
      told = [...told, ...paths];
    },
  });
  // A polled file is compared with its first poll, which may come after a write.
  const save = (): readonly string[] => {
    if (told.length === 0) write('app/run/processes.json', 'app/.next/server/page.js', 'app/.config/hidden.js');
    return told;
  };
  await expect.poll(save, { interval: 1_000 }).not.toEqual([]);
  watch.close();
  expect(told).toEqual([loaded[1]]);
});

test('finds syntax errors with their line in scripts, modules and JSON, and ignores other files', async () => {
  const errorOf = (name: string, text: string): Promise<string | null> => {
    writeFileSync(join(folder, name), text);
    return findSyntaxError(join(folder, name));
  };
  expect(await errorOf('a.mjs', "import 'node:fs';\nexport const a = 1;\n")).toBeNull();
  expect(await errorOf('a.mjs', "import 'node:fs';\nexport const a = ;\n")).toMatch(/^SyntaxError: .* \(line 2\)$/);
  expect(await errorOf('b.cjs', 'require("x")')).toBeNull();
  expect(await errorOf('c.json', '{"a":}')).toContain('SyntaxError');
  expect(await errorOf('c.json', '\uFEFF{}\r\n')).toBeNull();
  expect(await errorOf('d.ts', 'const a: = 1')).toBeNull();
});
