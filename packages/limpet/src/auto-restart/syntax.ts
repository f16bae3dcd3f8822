import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { extname } from 'node:path';

const scripts = new Set(['.js', '.mjs', '.cjs']);

/**
 * Why node could not load the file for its syntax, null when it could or when that cannot be told beforehand (TypeScript):
 * then the first node says it, and the others stay.
 */
export async function findSyntaxError(file: string): Promise<string | null> {
  if (extname(file) === '.json') return findJsonError(file);
  if (!scripts.has(extname(file))) return null;
  return new Promise((resolve) => {
    execFile(process.execPath, ['--check', file], { timeout: 10_000 }, (error, _, stderr) => {
      // Removed meanwhile: whoever needs it will say so.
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
    // Comments are usual in the configuration of compilers, and no app loads those.
    return /^(?:ts|js)config/.test(file.split('/').at(-1) ?? '') ? null : String(error);
  }
}
