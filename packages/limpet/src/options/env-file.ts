import { LimpetError } from '@limpet/core';
import { parseVariables } from '../parsing/env-text.ts';
import { readText } from '../parsing/text-file.ts';

/**
 * The variables of the files; a later file wins. Throws LIMPET_ENV_FILE.
 * Node 20 looks for `--env-file` behind the script's name too: it then loads the file into this process itself, by the
 * same rules, or ends with exit code 9 when there is none. Later versions leave it to us.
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
