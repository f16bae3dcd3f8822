import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';

export const readPage = (name: string): string => readFileSync(join(repositoryRoot, 'docs', name), 'utf8');

/** The page's code blocks in these languages. Of a diff, it gives the lines after the change. */
export const blocksOf = (page: string, ...languages: readonly string[]): readonly string[] =>
  [...readPage(page).matchAll(/^```(\w+)\n(.*?)^```$/gms)]
    .filter(([, language = '']) => languages.includes(language))
    .map(([, language, code = '']) => (language === 'diff' ? code.replace(/^-.*\n|^[+ ]/gm, '') : code));

/** The lines that the manual adds to Jest's configuration. */
export const jestLines: { readonly transform: object } = JSON.parse(blocksOf('session-rules.md', 'json')[0] ?? '');
