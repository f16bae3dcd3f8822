import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { extname } from 'node:path';

const scripts = new Set(['.js', '.mjs', '.cjs']);

/** Returns null if the file parses or cannot be checked (TypeScript). An undetected error stops the restart at the first node. */
export async function findSyntaxError(file: string): Promise<string | null> {
  if (extname(file) === '.json') return findJsonError(file);
  if (!scripts.has(extname(file))) return null;
  return new Promise((resolve) => {
    execFile(process.execPath, ['--check', file], { timeout: 10_000 }, (error, _, stderr) => {
      // Other errors, such as a removed file, are reported when the app loads it.
      const found = error === null ? null : /^SyntaxError.*$/m.exec(stderr);
      const line = /:(\d+)\n/.exec(stderr)?.[1];
      resolve(found === null ? null : `${found[0]}${line === undefined ? '' : ` (line ${line})`}`);
    });
  });
}

async function findJsonError(file: string): Promise<string | null> {
  const text = await readFile(file, 'utf8').catch(() => '{}');
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    // tsconfig and jsconfig files often contain comments, and apps do not load them.
    return /^(?:ts|js)config/.test(file.split('/').at(-1) ?? '') ? null : String(error);
  }
}
