import { closeSync, openSync } from 'node:fs';
import { expect, test } from 'vitest';
import { createLog } from './log.ts';

test.runIf(process.platform === 'linux')('log: the disk is full: the line is lost, the balancer goes on', () => {
  const fd = openSync('/dev/full', 'w');
  const log = createLog(fd);
  expect(() => log.error({ err: new Error('no answer') }, 'refused an answer')).not.toThrow();
  closeSync(fd);
});
