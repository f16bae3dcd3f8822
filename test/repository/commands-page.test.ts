import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { commands } from '../../packages/cli/src/cli.ts';
// @ts-expect-error: a script without types
import { commandsPage } from '../../scripts/pages/write-commands.mjs';

const page = readFileSync(new URL('../../docs/commands.md', import.meta.url), 'utf8');

describe('the page of commands', () => {
  test('equals what `npm run docs` writes', () => {
    expect(page).toBe(commandsPage());
  });

  test('has a section for every command, with each of its flags', () => {
    const missing = commands.flatMap(({ name, flags }) => {
      const section = page.split(`\n### limpet ${name}\n`)[1]?.split('\n##')[0];
      if (section === undefined) return [name];
      return flags
        .filter(({ flag, isHidden }) => flag !== '--json' && !isHidden && !new RegExp(`\`${flag}[ \`]`).test(section))
        .map(({ flag }) => `${name} ${flag}`);
    });
    expect(missing).toEqual([]);
  });

  test('names exactly the commands that lack --json', () => {
    const named = /Only (.+) lack that flag/.exec(page)?.[1]?.match(/\w+(?=`)/g);
    const lacking = commands.filter(({ flags }) => !flags.some(({ flag }) => flag === '--json'));
    expect(named).toEqual(lacking.map(({ name }) => name));
  });
});
