import { parseEnv } from 'node:util';

/** Matches a name and its value. A quoted value may span lines. */
const assignment =
  /^[ \t]*(?:export[ \t]+)?(?:([\w.-]+):[ \t]|([^\s=#][^=\n]*?)[ \t]*=)[ \t]*((?:"[^"]*"|'[^']*'|`[^`]*`)?[^\n]*)$/gm;

/**
 * Parses a `.env` file. Node parses each assignment separately, because Node 20 drops the variable after a line that has only spaces or no
 * `=`.
 */
export function parseVariables(text: string): Readonly<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const [, before = '', name = before, value] of text.matchAll(assignment))
    Object.assign(variables, parseEnv(`${name}=${value}\n`));
  return variables;
}
