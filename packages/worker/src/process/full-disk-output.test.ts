import { spawnSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const built = JSON.stringify(new URL('../../dist/process/full-disk-output.js', import.meta.url).href);
const program = `
  const { tolerateFullDisk } = await import(${built});
  tolerateFullDisk();
  const { default: pino } = await import('pino');
  const { write, writeSync } = await import('node:fs');
  const { promisify } = await import('node:util');
  process.stdout.write('by the stream\\n');
  console.error('by the console');
  pino(pino.destination({ fd: 1, sync: true })).info('by a logger at once');
  const later = pino.destination({ fd: 1, sync: false });
  // Without a minimum length, flush does not wait for the write.
  const drained = new Promise((done) => later.once('drain', done));
  pino(later).info('by a logger later');
  await drained;
  const count = await new Promise((done) => write(1, Buffer.from('12345\\n'), 1, 5, (error, written) => done(error ?? written)));
  const { bytesWritten } = await promisify(write)(1, Buffer.from('678\\n'));
  process.exitCode = count + bytesWritten + writeSync(1, 'K\\u00e4\\n');`;

function run(path: string): number | null {
  const fd = openSync(path, 'a');
  const { status } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    cwd: new URL('../..', import.meta.url),
    stdio: ['ignore', fd, fd],
  });
  closeSync(fd);
  return status;
}

test('the app goes on if its output cannot be written to a full disk', ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has /dev/full');
  expect(run('/dev/full')).toBe(13);
});

test('writes all output in order while the disk has room', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-output-'));
  expect(run(join(folder, 'n1.log'))).toBe(13);
  const text = readFileSync(join(folder, 'n1.log'), 'utf8');
  expect(text).toMatch(/^by the stream\nby the console\n\{.*at once"\}\n\{.*later"\}\n2345\n678\nK\u00e4\n$/);
  rmSync(folder, { recursive: true });
});
