import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readLogTail } from './log-files.ts';
import { OutputFile } from './output.ts';
import { listLogs, OutputLogReader } from './output-logs.ts';
import { OutputTimeIndex, readOutputTimes } from './output-times.ts';

let runDir = '';
let path = '';
const lines: string[] = [];
beforeEach(() => {
  runDir = mkdtempSync(join(tmpdir(), 'limpet-logs-'));
  mkdirSync(join(runDir, 'logs'));
  path = join(runDir, 'logs', 'n2.log');
  lines.length = 0;
});
afterEach(() => rmSync(runDir, { recursive: true }));

const open = (count: number): OutputLogReader => new OutputLogReader(runDir, 'n2', count, (line) => lines.push(line));

test('follows a file through a rotation without missing the lines that came just before it', () => {
  writeFileSync(path, 'one\n');
  const reader = open(1);
  writeFileSync(`${path}.1`, 'one\ntwo\nth');
  writeFileSync(path, 'r\n');
  reader.readNew();
  reader.close();
  expect(lines).toEqual(['one', 'two', 'thr']);
});

test.each([
  [0, []],
  [1, ['three']],
  [2, ['two', 'three']],
  [3, ['one', 'two', 'three']],
  [9, ['one', 'two', 'three']],
])('reads the last %i of three lines', (count, expected) => {
  writeFileSync(path, 'one\ntwo\nthree\n');
  open(count).close();
  expect(lines).toEqual(expected);
});

test.each([
  ['a\nb\nc\n', '', 2, ['b', 'c']],
  ['a\nb\nc\n', 'd\n', 1, ['d']],
  ['a\nb\nc\n', 'd\n', 3, ['b', 'c', 'd']],
  ['a\nb\nc', 'd\n', 2, ['b', 'cd']],
  ['a\nb\nc', '', 2, ['b', 'c']],
  ['a\n', 'b\n', 9, ['a', 'b']],
  ['', 'b\n', 9, ['b']],
])('reads on in the rotated file %j before %j, for %i lines', async (rotated, present, count, expected) => {
  writeFileSync(`${path}.1`, rotated);
  writeFileSync(path, present);
  open(count).close();
  expect(lines).toEqual(expected);
  expect(await readLogTail(path, count)).toEqual(expected);
});

test('keeps the times of the lines in the rotated file', () => {
  const index = new OutputTimeIndex(path);
  for (const [size, mtimeMs] of [
    [2, 1_000],
    [4, 2_000],
    [0, 4_000],
    [2, 5_000],
  ] as const)
    index.record({ size, mtimeMs });
  writeFileSync(`${path}.1`, 'a\nb\nc\n');
  utimesSync(`${path}.1`, 3, 3);
  writeFileSync(path, 'd\n');
  new OutputLogReader(runDir, 'n2', 4, (line, at) => lines.push(`${line} ${at}`)).close();
  expect(lines).toEqual(['a 1000', 'b 2000', 'c 3000', 'd 5000']);
});

test('reads last lines that are longer than one chunk', () => {
  const long = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(800_000));
  writeFileSync(path, `\n${long.join('\n')}\n`);
  open(3).close();
  expect(lines).toEqual(long.slice(1));
  lines.length = 0;
  open(9).close();
  expect(lines).toEqual(['', ...long]);
});

test('reads an empty file, and a last line without a newline', () => {
  writeFileSync(path, '');
  const log = open(5);
  appendFileSync(path, 'first\nhalf');
  log.readNew();
  expect(lines).toEqual(['first']);
  log.close();
  expect(lines).toEqual(['first', 'half']);
});

test('misses and repeats no line when the file is truncated or moved away', () => {
  writeFileSync(path, 'old\n');
  const log = open(1);
  writeFileSync(path, 'a\n');
  log.readNew();
  appendFileSync(path, 'b\n');
  renameSync(path, `${path}.1`);
  log.readNew();
  appendFileSync(`${path}.1`, 'c\n');
  writeFileSync(path, 'd\n');
  log.readNew();
  log.close();
  expect(lines).toEqual(['old', 'a', 'b', 'c', 'd']);
});

test('lists the logs of a run directory in order, without rotated copies', () => {
  for (const name of ['n10.log', 'n2.log', 'n2.log.1', 'b1.log', 'access.log'])
    writeFileSync(join(runDir, 'logs', name), '');
  expect(listLogs(runDir)).toEqual(['access', 'b1', 'n2', 'n10']);
  expect(listLogs(join(runDir, 'nowhere'))).toEqual([]);
});

test('gives each line the time of its write, also after a reattachment and a rotation', () => {
  const write = (text: string, seconds: number, flag = 'a'): void => {
    writeFileSync(path, text, { flag });
    utimesSync(path, seconds, seconds);
  };
  const read = (): readonly string[] => {
    const found: string[] = [];
    new OutputLogReader(runDir, 'n2', 3, (line, at) => found.push(`${line} ${at}`)).close();
    return found;
  };
  const first = new OutputFile(path, () => {});
  write('a\nb\n', 1);
  first.readNew();
  first.close();
  write('c\n', 2);
  const second = new OutputFile(path, () => {});
  write('d\n', 3);
  expect(read()).toEqual(['b 1000', 'c 2000', 'd 3000']);
  write('e\n', 4, 'w');
  expect(read()).toEqual(['e 4000']);
  second.readNew();
  write('long enough\n', 5);
  expect(read()).toEqual(['e 4000', 'long enough 5000']);
  second.close();
});

test('drops the older half of a full index that has a torn record', () => {
  writeFileSync(`${path}.times`, Buffer.alloc(32_768 * 16 + 3));
  new OutputTimeIndex(path).record({ size: 7, mtimeMs: 9 });
  const times = readOutputTimes(path);
  expect([times.length, times.at(-1)]).toEqual([16_385, { size: 7, mtimeMs: 9 }]);
});
