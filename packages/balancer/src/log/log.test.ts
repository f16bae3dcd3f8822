import { closeSync, openSync } from 'node:fs';
import { expect, test } from 'vitest';
import { createLog } from './log.ts';

test('drops a line and goes on if the disk is full', ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has /dev/full');
  const fd = openSync('/dev/full', 'w');
  const log = createLog(fd);
  expect(() => log.error({ err: new Error('no answer') }, 'refused an answer')).not.toThrow();
  closeSync(fd);
});
