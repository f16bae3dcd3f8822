import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { OverwrittenFiles } from './overwritten-files.ts';

let folder = '';
let file = '';
let found: string[] = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  file = join(folder, 'db.json');
  found = [];
});
afterEach(() => rmSync(folder, { recursive: true }));

/** A process that saves all its data to one file. */
function node(now = Date.now) {
  const files = new OverwrittenFiles((path) => found.push(path), now);
  return {
    save(text: string) {
      files.replaces(file, () => Buffer.from(text));
      writeFileSync(file, text);
      files.wrote(file);
    },
    load() {
      readFileSync(file);
      files.read(file);
    },
  };
}

test('reports a node that overwrites a file with changes that it has not read', () => {
  const [one, other] = [node(), node()];
  one.save('[1]');
  one.save('[1,2]');
  other.save('[3]');
  expect(found).toEqual([]);
  one.save('[1,2,4]');
  expect(found).toEqual([relative(process.cwd(), file)]);
});

test('reports nothing when each node reads before it writes, or both write the same', () => {
  const [one, other] = [node(), node()];
  one.save('[1]');
  other.save('[1,2]');
  one.load();
  one.save('[1,2,3]');
  other.save('[1,2,3]');
  one.save('[1,2,3]');
  expect(found).toEqual([]);
});

test('reports the first write of a process that has read the file before its predecessor changed it', () => {
  writeFileSync(file, '[1]');
  const successor = node(() => Date.now() - 1_000);
  successor.load();
  node().save('[1,2]');
  successor.save('[1,3]');
  expect(found).toHaveLength(1);
});

test.each([
  ['keeps its own records', 1, ['[a]', '[b]', '[a,c]', '[b,d]', '[a,c,e]']],
  ['takes all records', 0, ['[a]', '[a,b]', '[a,b,c]', '[b,c,d]', '[b,c,e]']],
  ['counts', 0, ['1', '2', '3', '4', '5']],
  ['switches a value', 0, ['on', 'off', 'on', 'off', 'on']],
])('a node that reads each change long before it writes, and %s, is reported %i times', (_, count, versions) => {
  let nowMs = Date.now() + 60_000;
  const nodes = [node(() => nowMs), node(() => nowMs)];
  for (const [at, text] of versions.entries()) {
    nodes[at % 2]?.save(text);
    // Two versions of one size may have the same time.
    utimesSync(file, at, at);
    for (const one of nodes) one.load();
    nowMs += 1_000;
  }
  expect(found).toHaveLength(count);
});

test('forgets the first file after a thousand others were written', () => {
  const files = new OverwrittenFiles((path) => found.push(path));
  writeFileSync(file, '[1]');
  files.wrote(file);
  writeFileSync(file, '[1,2]');
  for (let number = 1; number < 1_000; number++) files.wrote(join(folder, `${number}`));
  files.replaces(file, () => Buffer.from('[3]'));
  expect(found).toHaveLength(1);
  files.wrote(join(folder, '1000'));
  files.replaces(file, () => Buffer.from('[3]'));
  expect(found).toHaveLength(1);
});

test('does not throw for a path that leads in a circle', () => {
  const files = new OverwrittenFiles((path) => found.push(path));
  symlinkSync(file, file);
  files.wrote(file);
  files.replaces(file, () => Buffer.from('[3]'));
  expect(found).toEqual([]);
});

test('reports a file that is replaced by another one, too', () => {
  const one = node();
  one.save('[1]');
  writeFileSync(`${file}.new`, '[2]');
  renameSync(`${file}.new`, file);
  appendFileSync(file, ' ');
  one.save('[1,3]');
  expect(found).toHaveLength(1);
});
