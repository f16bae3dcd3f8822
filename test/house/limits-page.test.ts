import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { clientLimitOptions } from '../../packages/limpet/src/options/client-limit-options.ts';

/** docs/http.md names the tests that meet each limit of clients exactly and exceed it by one. */

const root = new URL('../../', import.meta.url);

interface Row {
  readonly limit: string;
  readonly file: string;
  readonly title: string;
}

/** The lines of the table, whatever stands around it on the page. */
function readRows(): readonly Row[] {
  const page = readFileSync(new URL('docs/http.md', root), 'utf8');
  const [, part = ''] = page.split('### Which test shows which limit\n');
  const [section = ''] = part.split('\n### ');
  return [...section.matchAll(/^\| (.+) \| `(.+)` \| `(.+)` \|$/gm)].map(
    ([, limit = '', file = '', title = '']): Row => ({ limit, file, title }),
  );
}

const flagOf = (name: string): string => `\`--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}\``;
const limitFlags = Object.entries(clientLimitOptions).map(([name, option]) =>
  flagOf(('alias' in option && option.alias) || name),
);

test('limits of clients: every option has a test on the page that meets it exactly and exceeds it by one', () => {
  const rows = readRows();
  const shown = new Set(rows.map(({ limit }) => limit));
  expect(limitFlags.length).toBeGreaterThan(10);
  expect(limitFlags.filter((flag) => !shown.has(flag))).toEqual([]);
});

test('limits of clients: no line of the page names an option that there is none of', () => {
  const flags = new Set(limitFlags);
  const named = readRows().flatMap(({ limit }) => /`--[a-z-]+`/.exec(limit) ?? []);
  expect(named.filter((flag) => !flags.has(flag))).toEqual([]);
});
