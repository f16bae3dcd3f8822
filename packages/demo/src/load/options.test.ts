import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findTarget, readOptions } from './options.ts';

test('uses the defaults without options', () => {
  expect(readOptions([])).toMatchObject({ kind: 'options', options: { sessions: 200, connections: 20, duration: 10 } });
});

test('says when npm has taken an option for itself', () => {
  expect(readOptions(['n3'], { npm_lifecycle_event: 'load', npm_config_kill: 'true' })).toEqual({
    kind: 'wrong',
    problems: [expect.stringContaining('npm run load -- --kill')],
  });
});

test('reports every invalid option', () => {
  expect(readOptions(['--sessions', '0', '--duration', 'x', '--url', 'ftp://a'])).toMatchObject({
    kind: 'wrong',
    problems: [
      expect.stringContaining('--url'),
      expect.stringContaining('--sessions'),
      expect.stringContaining('--duration'),
    ],
  });
  expect(readOptions(['--session', '3'])).toMatchObject({ kind: 'wrong' });
});

test('takes the URL from the run directory, or the default if that is missing or broken', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'limpet-target-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  expect(await findTarget(null, folder)).toBe('http://127.0.0.1:8080');
  await writeFile(join(folder, 'cluster.json'), '{"url":"http://127.0.0.1:8123"}');
  expect(await findTarget(null, folder)).toBe('http://127.0.0.1:8123');
  await writeFile(join(folder, 'cluster.json'), '[');
  expect(await findTarget(null, folder)).toBe('http://127.0.0.1:8080');
  expect(await findTarget('http://127.0.0.1:1', folder)).toBe('http://127.0.0.1:1');
});
