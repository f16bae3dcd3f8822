import { expect, test } from 'vitest';
import { PortNotices } from './port-notices.ts';

test('keeps the latest hundred notices while the app opens port after port', () => {
  const notes = new PortNotices();
  for (let port = 1; port <= 150; port++) notes.add(`port ${port}`);
  expect(notes.all).toHaveLength(100);
  expect([notes.all[0], notes.all.at(-1)]).toEqual(['port 51', 'port 150']);
});
