import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { chooseRelease, formatSubject, listKeptReleases } from './kept-releases.ts';
import { findPrevious } from './previous-release.ts';
import { GitRepository } from './repository.ts';

/** `names` gets the hash of the repository's only commit. */
function makeSite(names: (commit: string) => readonly string[]) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-kept-')));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = `git init -q && git -c user.name=a -c user.email=a@localhost commit -q --allow-empty -m 'Add a cart' && git rev-parse HEAD`;
  const dates = { GIT_AUTHOR_DATE: '2027-01-01T00:00Z', GIT_COMMITTER_DATE: '2027-01-01T00:00Z' };
  const commit = execFileSync('sh', ['-ec', script], {
    cwd: folder,
    encoding: 'utf8',
    env: { ...process.env, ...dates },
  }).trim();
  const releases = names(commit.slice(0, 7)).map((name) => join(folder, 'releases', name));
  for (const release of releases) mkdirSync(release, { recursive: true });
  const list = (live: string | null = null) => listKeptReleases(folder, new GitRepository(join(folder, '.git')), live);
  const choose = (name: string, live?: string): string => {
    const chosen = chooseRelease(list(live), name);
    return typeof chosen === 'string' ? chosen : basename(chosen.release);
  };
  return { folder, commit, releases, list, choose };
}

describe('the kept releases', () => {
  test('have an id each, also the first one and two of one commit, and lack the one that a push is building', () => {
    const { folder, commit, releases, list, choose } = makeSite((short) => [
      '0-installed',
      `20270102-030405-${short}`,
      `20270103-000000-${short}`,
      '20270104-000000-abcdef0',
    ]);
    const short = commit.slice(0, 7);
    mkdirSync(join(folder, 'pending'));
    writeFileSync(join(folder, 'pending/push.json'), JSON.stringify({ release: releases[3] }));
    expect(list()).toMatchObject([
      { id: short, commit, subject: 'Add a cart' },
      { id: `20270102-030405-${short}`, atMs: Date.UTC(2027, 0, 2, 3, 4, 5) },
      { id: '0-installed', commit: null },
    ]);
    expect(list().map(({ id }) => choose(id))).toEqual(list().map(({ release }) => basename(release)));
    expect(choose(commit.toUpperCase())).toBe(`20270103-000000-${short}`);
    expect(choose(short, releases[1])).toBe(`20270102-030405-${short}`);
    expect(choose('abcdef0')).toContain('no kept release');
  });

  test('are chosen only by a prefix that is long enough and unique', () => {
    const { choose } = makeSite(() => ['20270102-000000-abcd111', '20270103-000000-abcd222']);
    expect(choose('abcd1')).toBe('20270102-000000-abcd111');
    expect(choose('abcd')).toBe('"abcd" is the start of several commits: abcd222, abcd111');
    for (const name of ['', '2']) expect(choose(name)).toContain('too short');
    expect(choose('../releases')).toContain('no kept release');
  });

  test.each([
    ['the release before the last push', 3, 2, 2],
    ['nowhere after --to has gone further back', 0, 2, 0],
    ['a later name if the clock has jumped back', 2, 3, 3],
    ['a release that a person has named', 1, 4, 4],
  ])('give --previous %s', (_, current, previous, expected) => {
    const dated = [1, 2, 3].map((day) => `2027010${day}-000000-abcd00${day}`);
    const { folder, releases } = makeSite(() => ['0-installed', ...dated, 'initial']);
    symlinkSync(releases[current] ?? '', join(folder, 'current'));
    symlinkSync(releases[previous] ?? '', join(folder, 'previous'));
    expect(findPrevious({ folder, current: join(folder, 'current') })).toBe(releases[expected]);
  });
});

test('a subject is shown as one short line of text', () => {
  expect(formatSubject('a\x1b[2J\tb\r')).toBe(String.raw`a\u001b[2J b\u000d`);
  expect(formatSubject('🛒'.repeat(100_000))).toBe(`${'🛒'.repeat(71)}…`);
});
