import { readTree, repositoryRoot } from '../../repository/tree.ts';

/** A block of shell commands on a page. */
export interface CommandBlock {
  /** From the root: `docs/troubleshooting.md`. */
  readonly page: string;
  /** The nearest heading above the block. */
  readonly heading: string;
  /** Without comments. */
  readonly commands: readonly string[];
}

const pages = readTree(repositoryRoot).filter(({ path }) => /^(?:README|(?:docs|contributing)\/.*)\.md$/.test(path));

const withoutBlocks = (text: string): string => text.replaceAll(/^```.*?^```$/gms, '');

const withoutComment = (line: string): string => line.replace(/(?:^|\s+)#\s.*$/, '').trim();

/** Every block that is marked as `sh`, in the order of the pages. */
export const commandBlocks: readonly CommandBlock[] = pages.flatMap(({ path, text }) =>
  [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map((found) => ({
    page: path,
    heading: [...withoutBlocks(text.slice(0, found.index)).matchAll(/^#+ (.+)$/gm)].at(-1)?.[1] ?? '',
    commands: (found[1] ?? '')
      .replaceAll(/\\\n\s*/g, '')
      .split('\n')
      .map(withoutComment)
      .filter((line) => line !== ''),
  })),
);

const wordsIn = ([, command = '']: RegExpMatchArray): string => command;

/** The `limpet` commands in blocks marked as `text`. The usage lines of commands.md are no commands. */
const examplesOf = (path: string, text: string): readonly string[] =>
  path === 'docs/commands.md'
    ? []
    : [...text.matchAll(/^```text\n(.*?)^```$/gms)]
        .flatMap(([, block = '']) => block.match(/^(?:npx )?limpet [a-z].*/gm) ?? [])
        .map(withoutComment);

/** Commands that tests parse but do not run: in inline code, in blocks marked as `text`, and in the added lines of diffs. */
export const inlineCommands: readonly string[] = pages.flatMap(({ path, text }) => [
  ...examplesOf(path, text),
  ...[...withoutBlocks(text).matchAll(/`((?:npx |npm run |limpet )[^`]+)`/g)].map(wordsIn),
  ...[...text.matchAll(/^\+(limpet .+)$/gm)].map(wordsIn),
]);

/** Splits a line into commands and words as a shell does, without variable assignments and redirections. */
export function splitCommands(line: string): readonly (readonly string[])[] {
  const commands: string[][] = [[]];
  for (const [piece] of line.matchAll(/(?:'[^']*'|"(?:[^"\\]|\\.)*"|[^\s'"])+/g)) {
    if (/^(?:&&|\|\|?|;)$/.test(piece)) commands.push([]);
    else if (!/^(?:\d?[<>](?:$|[/&])|[A-Z_]+=)/.test(piece))
      commands.at(-1)?.push(piece.replaceAll(/'([^']*)'|"((?:[^"\\]|\\.)*)"/g, (_, one, other) => one ?? other));
  }
  return commands;
}
