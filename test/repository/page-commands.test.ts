import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { readCommandLine } from '../../packages/cli/src/cli.ts';
import { resolveOptions } from '../../packages/config/src/options/resolve-options.ts';
import { parseOptions } from '../sim/options.ts';
import { commandBlocks, inlineCommands, splitCommands } from '../support/docs/page-commands.ts';
import { pagesRanElsewhere, ranElsewhere, ranNowhere } from '../support/docs/page-commands-elsewhere.ts';
import { repositoryRoot } from './tree.ts';

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');
const scripts: { readonly [name: string]: string } = JSON.parse(read('package.json')).scripts;
const lines = commandBlocks.flatMap(({ commands }) => commands);

/** Placeholders such as `<file>`, `[node]` and `…`. */
const isPlaceholder = (word: string): boolean => /^[<[{]|…/.test(word);

/** What is wrong with a command of `limpet`, by the code that reads it. */
function problemsOfLimpet(words: readonly string[]): readonly string[] {
  if (words.length === 0) return [];
  const { command, flags, problems } = readCommandLine(words);
  if (problems.length > 0 || words.some(isPlaceholder)) return problems;
  return resolveOptions({ flags, environment: {}, folder: '/srv/shop', file: null }, command.options).problems;
}

/** The same for anything that a page may say; null for programs that are not ours. */
function problemsOf([program = '', ...words]: readonly string[]): readonly string[] {
  if (program === 'limpet') return problemsOfLimpet(words);
  if (program === 'npx') {
    if (words[0] === 'limpet') return problemsOf(words);
    return words.filter((word) => word.startsWith('test/') && !existsSync(join(repositoryRoot, word)));
  }
  if (program !== 'npm' || words[0] !== 'run') return [];
  const [, name = '', , ...rest] = words;
  const script = scripts[name];
  if (script === undefined) return [`there is no script ${name}`];
  const [, command] = /bin\/limpet\.js (.+)$/.exec(script) ?? [];
  if (command !== undefined) return problemsOfLimpet([...command.split(' '), ...rest]);
  if (name === 'sim') parseOptions(rest);
  const isBench = name === 'bench' && !new RegExp(`^  '?${rest[0]}'?: `, 'm').test(read('scripts/bench/bench.mjs'));
  return isBench ? [`npm run bench does not know ${rest[0]}`] : [];
}

const problemsOfLine = (line: string): readonly string[] => splitCommands(line).flatMap(problemsOf);

describe('the commands of the manual', () => {
  test('are accepted by the code that parses them', () => {
    const wrong = lines.flatMap((line) => problemsOfLine(line).map((problem) => `${line}: ${problem}`));
    expect(wrong).toEqual([]);
    // Prose may name a command without its arguments: `limpet kill`.
    const wrongInline = inlineCommands.filter(
      (line) => problemsOfLine(line).length > 0 && problemsOfLine(`${line} …`).length > 0,
    );
    expect(wrongInline).toEqual([]);
    expect([lines.length > 70, inlineCommands.length > 100]).toEqual([true, true]);
  });

  test('start no second process beside a single node, whose app may keep its data in a file', () => {
    expect([...lines, ...inlineCommands].filter((line) => /--(?:keep-old[ =](?!0s)|over[ =])\d/.test(line))).toEqual(
      [],
    );
  });

  test("name the service in the nightly restart, because root's crontab runs in no app's folder", () => {
    const [, line = ''] = /`(?:[\d*]+ ){5}\S*(limpet restart[^`]*)`/.exec(read('docs/migration.md')) ?? [];
    expect(line).toContain('limpet restart --service ');
    expect(problemsOfLine(line)).toEqual([]);
  });

  test('are reported when they are wrong', () => {
    const wrong = [
      'limpet start a.js --prot 80',
      'limpet start a.js --idle soon',
      'npm run kill -- n2 n3',
      'npm run nothing',
    ];
    expect(wrong.map((line) => problemsOfLine(line).length)).toEqual([1, 1, 1, 1]);
  });

  test('are skipped only with a reason, or a file that runs them', () => {
    const listed = [...Object.keys(ranElsewhere), ...Object.keys(ranNowhere)];
    expect(listed.filter((command) => !lines.includes(command))).toEqual([]);
    const files = [...Object.values(ranElsewhere), ...Object.values(pagesRanElsewhere)];
    expect(files.filter((file) => !existsSync(join(repositoryRoot, file)))).toEqual([]);
  });
});
