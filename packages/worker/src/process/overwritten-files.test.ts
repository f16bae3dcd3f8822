import { appendFileSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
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
function node() {
  const files = new OverwrittenFiles((path) => found.push(path));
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

test('overwritten files: two nodes save in turn: told when one replaces what it has not seen', () => {
  const [one, other] = [node(), node()];
  one.save('[1]');
  one.save('[1,2]');
  other.save('[3]');
  expect(found).toEqual([]);
  one.save('[1,2,4]');
  expect(found).toEqual([relative(process.cwd(), file)]);
});

test('overwritten files: each reads before it writes, or both write the same: nothing is lost, and nothing is told', () => {
  const [one, other] = [node(), node()];
  one.save('[1]');
  other.save('[1,2]');
  one.load();
  one.save('[1,2,3]');
  other.save('[1,2,3]');
  one.save('[1,2,3]');
  expect(found).toEqual([]);
});

test('overwritten files: a thousand others are written: the first is forgotten', () => {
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

test('overwritten files: the path leads in a circle: nothing is thrown', () => {
  const files = new OverwrittenFiles((path) => found.push(path));
  symlinkSync(file, file);
  files.wrote(file);
  files.replaces(file, () => Buffer.from('[3]'));
  expect(found).toEqual([]);
});

test('overwritten files: a file is replaced by another one: the same', () => {
  const one = node();
  one.save('[1]');
  writeFileSync(`${file}.new`, '[2]');
  renameSync(`${file}.new`, file);
  appendFileSync(file, ' ');
  one.save('[1,3]');
  expect(found).toHaveLength(1);
});
