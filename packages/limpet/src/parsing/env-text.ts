import { parseEnv } from 'node:util';

/** A name and what stands behind it: a quoted value may go on over several lines. */
const assignment =
  /^[ \t]*(?:export[ \t]+)?(?:([\w.-]+):[ \t]|([^\s=#][^=\n]*?)[ \t]*=)[ \t]*((?:"[^"]*"|'[^']*'|`[^`]*`)?[^\n]*)$/gm;

/**
 * The variables of a file such as `.env`. Node reads each value, as for its own `--env-file`. The lines are told apart here: Node 20 loses
 * the variable after a line of blanks, and after one without `=`.
 */
export function parseVariables(text: string): Readonly<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const [, before = '', name = before, value] of text.matchAll(assignment))
    Object.assign(variables, parseEnv(`${name}=${value}\n`));
  return variables;
}
