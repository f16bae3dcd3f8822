import { afterEach, expect, test } from 'vitest';
import { Readiness } from './readiness.ts';

const own = process.send;
afterEach(() => {
  if (own === undefined) delete process.send;
  else process.send = own;
});

test('readiness: nothing else asked for: told when it listens, and process.send stays what it was', () => {
  let told = 0;
  const readiness = new Readiness(false, () => told++);
  expect(process.send).toBe(own);
  readiness.repeat();
  expect(told).toBe(0);
  readiness.listens();
  readiness.listens();
  expect(told).toBe(1);
  readiness.repeat();
  expect(told).toBe(2);
});

test('readiness: the word is waited for: told once both have come, in either order', async () => {
  for (const listensFirst of [true, false]) {
    let told = 0;
    const readiness = new Readiness(true, () => told++);
    const say = (message: unknown) =>
      new Promise((resolve) => {
        expect(process.send?.(message, undefined, {}, resolve)).toBe(true);
      });
    if (listensFirst) readiness.listens();
    await say({ type: 'process:msg' });
    expect(told).toBe(0);
    expect(await say('ready')).toBeNull();
    expect(told).toBe(listensFirst ? 1 : 0);
    if (!listensFirst) readiness.listens();
    expect(told).toBe(1);
  }
});
