/** The part of the shell's grammar that start scripts use: words, quotes, variables, `&&` and `;`. */
import { shellWord } from '@limpet/core';

export interface SimpleCommand {
  readonly words: readonly string[];
  /** The text from the first thing that needs a real shell, such as a pipe, a glob or `$(…)`. Empty if there is none. */
  readonly rest: string;
}

type Variables = Readonly<Record<string, string | undefined>>;

const quotedPattern = String.raw`\\[^]|"(?:\\[^]|[^"\\])*"|'[^']*'`;
const variablePattern = String.raw`\$(\w+)\b|\$\{(\w+)(?::-([\w./:-]*))?\}`;
const commandPattern = new RegExp(String.raw`(?:${quotedPattern}|(?!&&)[^;\n])+`, 'g');
const wordPattern = new RegExp(
  String.raw`\s*((?![#~]|\d[<>])(?:${quotedPattern}|${variablePattern}|[^\s"'\\$\`|&<>()*?])+)(?=[\s|&<>]|$)`,
  'y',
);
const piecePattern = new RegExp(`${variablePattern}|${quotedPattern}`, 'g');
const doubleQuotedPiecePattern = new RegExp(String.raw`${variablePattern}|\\["\\$\`]`, 'g');

/** The texts of the commands that run one after the other. */
export const splitCommands = (line: string): readonly string[] =>
  (line.replaceAll('\r', '').match(commandPattern) ?? [])
    .map((text) => text.replace(/^&/, '').trim())
    .filter((text) => text !== '');

/** Splits one command into words, removes their quotes and replaces their variables. */
export function parseCommand(text: string, variables: Variables): SimpleCommand {
  const words: string[] = [];
  let end = 0;
  for (;;) {
    wordPattern.lastIndex = end;
    const written = wordPattern.exec(text)?.[1];
    if (written === undefined || /\$\(|`/.test(written.replace(/^'[^']*'$/, ''))) break;
    end = wordPattern.lastIndex;
    const word = expand(written, piecePattern, variables);
    // The shell splits the value of a variable without quotes, but not in an assignment.
    words.push(...(/^\$[\w{}:-]+$/.test(written) ? (word.match(/\S+/g) ?? []) : [word]));
  }
  return {
    words,
    rest: text
      .slice(end)
      .replace(/^\s*#.*/, '')
      .trim(),
  };
}

function expand(text: string, pattern: RegExp, variables: Variables): string {
  return text.replace(pattern, (piece, plain?: string, braced?: string, byDefault = '') => {
    if (piece.startsWith('$')) return variables[plain ?? braced ?? ''] || byDefault;
    if (piece.startsWith('\\')) return piece.slice(1);
    return piece.startsWith('"') ? expand(piece.slice(1, -1), doubleQuotedPiecePattern, variables) : piece.slice(1, -1);
  });
}

/** The words as a user would type them. */
export const formatCommand = (words: readonly string[]): string => words.map(shellWord).join(' ');
