import { expect, test } from 'vitest';
import { CookieJar } from './client.ts';

test('keeps the last cookie of each name, and at most twenty', () => {
  const jar = new CookieJar();
  expect(jar.header).toBeNull();
  jar.store(['a=1', 'b=2']);
  jar.store(['a=3']);
  expect(jar.header).toBe('b=2; a=3');
  jar.store(Array.from({ length: 19 }, (_, at) => `c${at}=x`));
  expect(jar.header?.split('; ')).toHaveLength(20);
  expect(jar.header?.startsWith('a=3; c0=x')).toBe(true);
});
