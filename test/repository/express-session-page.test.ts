import { existsSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';

const root = new URL('../../', import.meta.url);
const page = readFileSync(new URL('test/repository/express-session.md', root), 'utf8');
const rows = [...page.matchAll(/^\| (should .+?) \| (.+?) \| (.*) \|$/gm)].map(([, title, verdict = '', why = '']) => ({
  title,
  verdict,
  why,
}));
const testFile = /`([^`]+\.ts)`/g;

describe('the list of differences from express-session', () => {
  test('names a test file for each behaviour that is the same, and a reason for each other', () => {
    expect(rows.length).toBeGreaterThan(130);
    const unexplained = rows.filter(({ verdict, why }) => {
      if (verdict === 'same') return !/^`[^`]+\.ts`$/.test(why);
      return !['better', 'refused'].includes(verdict) || why.replaceAll(testFile, '').trim() === '';
    });
    expect(unexplained).toEqual([]);
  });

  test('names only files that exist', () => {
    const named = rows.flatMap(({ why }) => [...why.matchAll(testFile)].map(([, file = '']) => file));
    expect(named.length).toBeGreaterThan(100);
    expect([...new Set(named)].filter((file) => !existsSync(new URL(file, root)))).toEqual([]);
  });
});
