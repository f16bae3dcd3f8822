import { flagOf, optionNames, options } from '@limpet/config';
import { describe, expect, test } from 'vitest';
import { commands, readCommandLine } from '../../packages/cli/src/cli.ts';
import { parseCommand } from '../../packages/cli-base/src/line/shell-line.ts';
import { anchorsOf } from './markdown.ts';
import { readSource } from './source-text.ts';
import { isTest, readTree, repositoryRoot } from './tree.ts';

// What a message or a help text tells a user to type, Limpet has to accept.

const files = readTree(repositoryRoot);
const sources = files.filter(({ path }) => /^packages\/[\w-]+\/src\/.*\.tsx?$/.test(path) && !isTest(path));
const messages = sources.flatMap(({ text }) => readSource(text).strings);
const readers = new Map(optionNames.map((name) => [flagOf(name), options[name].reader]));
const isRead = (flag: string, value: string): boolean => readers.get(flag)?.read(value, '/') !== undefined;

/** The values after "such as", up to the first word that goes on with the sentence. */
function examplesIn(text: string): readonly string[] {
  const value = String.raw`(?:"[^"]+"|(?!(?:with|without|separated|to|a|each)\b)[^\s{"]*[^\s,{"])`;
  const list = new RegExp(`such as (${value}(?:(?:,? or |, )${value})*)`).exec(text)?.[1] ?? '';
  return list.split(/,? or |, /).flatMap((one) => one.replace(/^"|"$/g, '') || []);
}

describe('the examples', () => {
  test('in the refusal of a value are accepted for that option', () => {
    const all = [...readers].flatMap(([flag, { allowed }]) => examplesIn(allowed).map((one) => [flag, one] as const));
    expect(all.length).toBeGreaterThan(100);
    expect(all.filter(([flag, value]) => !isRead(flag, value))).toEqual([]);
  });

  test('in the help are command lines without a mistake', () => {
    const lines = commands.flatMap(({ examples }) => examples.map(([line]) => line));
    const problems = lines
      .filter((line) => line.startsWith('limpet '))
      .flatMap((line) => {
        const { command, flags, problems } = readCommandLine(parseCommand(line, {}).words.slice(1));
        const isOption = (flag: string) => readers.has(flag) && !command.flags.some((own) => own.flag === flag);
        const refused = [...flags].filter(
          ([flag, values]) => isOption(flag) && !values.every((one) => isRead(flag, one)),
        );
        return [...problems, ...refused].map((problem) => `${line}: ${problem}`);
      });
    expect(problems).toEqual([]);
  });

  test('of an option with its value, in any message, are accepted', () => {
    const pattern = /(?<![\w-])(--[a-z-]+) (\d[\w.%]*\b|on\b|off\b|auto\b)/g;
    const all = messages.flatMap((text) => [...text.matchAll(pattern)]).filter(([, flag = '']) => readers.has(flag));
    expect(all.length).toBeGreaterThan(20);
    expect(all.filter(([, flag = '', value = '']) => !isRead(flag, value)).map(([found]) => found)).toEqual([]);
  });

  test('of a command with a flag, in any message, name a flag of that command', () => {
    const pattern = new RegExp(
      `\\blimpet (${commands.map(({ name }) => name).join('|')})(?: n\\d| install)? (--[a-z-]+)`,
      'g',
    );
    const all = messages.flatMap((text) => [...text.matchAll(pattern)]);
    expect(all.length).toBeGreaterThan(20);
    const isUnknown = ([, name = '', flag = '']: readonly string[]): boolean =>
      readCommandLine([name, flag]).problems.some((problem) => problem.startsWith('unknown option'));
    expect(all.filter(isUnknown).map(([found]) => found)).toEqual([]);
  });
});

test('messages name only pages and headings that the manual has', () => {
  const links = messages.flatMap((text) => [...text.matchAll(/\b(docs\/[\w-]+\.md)(?:#([\w-]+))?/g)]);
  const isThere = ([, path, anchor]: readonly (string | undefined)[]): boolean =>
    files.some((file) => file.path === path && (anchor === undefined || anchorsOf(file.text).has(anchor)));
  expect(links.length).toBeGreaterThan(10);
  expect(links.filter((link) => !isThere(link)).map(([found]) => found)).toEqual([]);
});
