import { readFileSync } from 'node:fs';
import { errorTable, warningTable } from '@limpet/core';
import { describe, expect, test } from 'vitest';
// @ts-expect-error: a script without types
import { errorsPage } from '../../scripts/pages/write-errors.mjs';
import { listSources } from '../support/sources.ts';

describe('the table of errors', () => {
  test('is on the page as `npm run docs` writes it', () => {
    const page = readFileSync(new URL('../../docs/errors.md', import.meta.url), 'utf8');
    expect(page).toBe(errorsPage());
  });

  test('has every code that the page names', () => {
    const named: readonly string[] = errorsPage().match(/LIMPET_\w+/g);
    expect(named.filter((code) => !(code in errorTable || code in warningTable))).toEqual([]);
    expect(named).toEqual(expect.arrayContaining(Object.keys(warningTable)));
  });

  test('has no unused code', () => {
    const sources = listSources().filter((file) => !/packages\/core\/src\/errors\/(?:errors|warnings)\.ts$/.test(file));
    const text = sources.map((file) => readFileSync(file, 'utf8')).join('\n');
    expect(Object.keys({ ...errorTable, ...warningTable }).filter((code) => !text.includes(code))).toEqual([]);
  });
});
