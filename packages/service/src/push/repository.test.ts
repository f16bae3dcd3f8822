import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { GitRepository } from './repository.ts';

/** Commits three files with these attributes, and returns the function that unpacks the commit and lists its files. */
function commitWith(attributes: string): () => readonly unknown[] {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = `git init -q && mkdir views && echo a >app.js && echo b >film.mp4 && echo c >views/home.html
    echo "$1" >.gitattributes && git add -A && git -c user.name=a -c user.email=a@localhost commit -qm a
    git config filter.big.smudge false && git config filter.big.required true
    git config filter.lfs.process false && git config filter.lfs.smudge false && git config filter.lfs.required true`;
  execFileSync('sh', ['-ec', script, '-', attributes], { cwd: folder });
  const release = join(folder, 'release');
  mkdirSync(release);
  return () => {
    new GitRepository(join(folder, '.git')).extract('HEAD', release);
    return readdirSync(release, { recursive: true }).sort();
  };
}

test('unpacks files that are marked export-ignore too', () => {
  expect(commitWith('views export-ignore')()).toEqual([
    '.gitattributes',
    'app.js',
    'film.mp4',
    'views',
    'views/home.html',
  ]);
});

test('unpacks the pointers of Git LFS without its filter', () => {
  expect(commitWith('*.mp4 filter=lfs')()).toContain('film.mp4');
});

test('refuses a commit of which git cannot give every file', () => {
  expect(commitWith('*.mp4 filter=big')).toThrow(/cannot be unpacked.*film\.mp4/s);
});
