import { readPage } from '../../external/package/manual-code.ts';

/** The row of a tool in the manual's table of tests: its command, and the line for the owner's files. */
export function readToolRow(tool: string): { readonly command: string; readonly line: string } {
  const row = new RegExp(`^\\| ${tool}[^|]* \\| \`'(.+?)'\` \\| \`(.+?)\``, 'm');
  const [, command, line] = row.exec(readPage('deploys.md')) ?? [];
  if (command === undefined || line === undefined) throw new Error(`deploys.md has no test with ${tool}`);
  return { command, line };
}
