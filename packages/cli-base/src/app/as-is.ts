import { shellWord } from '@limpet/core';
import { formatCommand } from '../line/shell-line.ts';
import { refuse } from './app-file.ts';

/** What the user has typed. `rest`: the words after `--`. */
interface TypedWords {
  readonly words: readonly string[];
  readonly rest: readonly string[];
}

/** A `--` after a command's own arguments belongs to the command: `npm run cleanup -- --dry-run` is no dry run without it. */
export const commandWords = ({ words, rest }: TypedWords): readonly string[] =>
  words.length > 1 && rest.length > 0 ? [...words, '--', ...rest] : [...words, ...rest];

/** The line for the shell. A single word is that line, and further words are its arguments, each as it was typed. */
export function formatLine({ words, rest }: TypedWords): string {
  const [first, second] = words;
  if (first === undefined || second !== undefined) return formatCommand(commandWords({ words, rest }));
  return [first, ...rest.map(shellWord)].join(' ');
}

/** The app of `--as-is`. Limpet reads nothing of the command, so the folder in which it runs stands for its file. */
export function takeAsIs(written: TypedWords, folder: string) {
  const command = formatLine(written);
  if (command.trim() === '')
    throw refuse('an empty command', "--as-is needs one, as in limpet start --as-is 'npm start'");
  return { file: folder, cwd: folder, command, nodeArgs: [], args: [], env: {} };
}
