import { LimpetError } from '@limpet/core';
import { parseVariables } from '../parsing/env-text.ts';
import { readText } from '../parsing/text-file.ts';

/**
 * Later files override earlier ones. Throws LIMPET_ENV_FILE. Unlike later versions, Node 20 also handles an `--env-file` after the script
 * name: it loads the file into this process by the same rules, or exits with code 9 if it is missing.
 */
export async function readEnvFiles(files: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const variables: Record<string, string> = {};
  for (const file of files) {
    try {
      Object.assign(variables, parseVariables(await readText(file)));
    } catch (error) {
      throw new LimpetError('LIMPET_ENV_FILE', { file, why: explain(error as NodeJS.ErrnoException) }, error);
    }
  }
  return variables;
}

function explain({ code, message }: NodeJS.ErrnoException): string {
  if (code === 'ENOENT') return 'it does not exist';
  if (code === 'EACCES') return 'this user may not read it';
  return code === 'EISDIR' ? 'it is a folder' : message;
}
