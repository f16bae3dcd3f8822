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
    const sources = listSources().filter((file) => !/\/(?:core\/src\/errors|testing)\//.test(file));
    // Only a whole string counts: a comment, a key of a table or the start of a longer code raises no error.
    const strings = new Set(
      sources.flatMap((file) => readFileSync(file, 'utf8').match(/(?<=')LIMPET_\w+(?=')/g) ?? []),
    );
    expect(Object.keys({ ...errorTable, ...warningTable }).filter((code) => !strings.has(code))).toEqual([]);
  });
});
