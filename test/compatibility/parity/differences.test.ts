import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { tableUnder } from '../../repository/markdown.ts';
import { intended } from './generated/differences.ts';

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');

describe('the manual', () => {
  test('lists exactly the differences that the tests expect', () => {
    const listed = tableUnder(read('../../../docs/process-rules.md'), '## Intended differences').slice(2);
    const expected = readdirSync(new URL('.', import.meta.url))
      .filter((name) => name.endsWith('.more.test.ts'))
      .flatMap((name) => [...read(name).matchAll(/expectDifference\(\s*'([^']+)'/g)].map(([, subject]) => subject));
    expect(listed.map(([subject]) => subject).sort()).toEqual(
      [...new Set([...expected, ...Object.keys(intended)])].sort(),
    );
  });
});
