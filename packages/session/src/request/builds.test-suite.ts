/** Loads the package's source, whole or as a mutant, and names the kinds of session that run on such a build. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename } from 'node:path';
import * as core from '@limpet/core';
import { build as bundle } from 'esbuild';
import { expect } from 'vitest';
import * as compliance from '../engine/engine-compliance.test-suite.ts';
import { type Build, ownSite, storeSite } from './copies-programs.test-suite.ts';

export type Replacement = readonly [file: string, text: string, by: string];

const contents = `
  export { Harness } from './request-harness.test-suite.ts';
  export { advanceBase } from '../store/base.ts';
  export { readCells, showSession, storeCells } from '../store/stored-session.ts';
  export { jsonValues, typedValues } from '../store/values.ts';`;

/** Loads the package's source, with one text replaced. */
export async function load([file, text, by]: Replacement = ['', '', '']): Promise<Build> {
  const replace = (path: string): string => {
    const source = readFileSync(path, 'utf8');
    if (basename(path) !== file) return source;
    expect(source).toContain(text);
    return source.replace(text, () => by);
  };
  const { outputFiles } = await bundle({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    format: 'cjs',
    platform: 'node',
    external: ['@limpet/core', '*/engine-compliance.test-suite.ts'],
    write: false,
    logLevel: 'silent',
    plugins: [
      {
        name: 'replace',
        setup: (plugin) =>
          plugin.onLoad({ filter: /\.ts$/ }, ({ path }) => ({ contents: replace(path), loader: 'ts' })),
      },
    ],
  });
  const require = (name: string): unknown =>
    name === '@limpet/core' ? core : name.startsWith('node:') ? createRequire(import.meta.url)(name) : compliance;
  const module = { exports: {} };
  new Function('module', 'require', outputFiles[0]?.text ?? '')(module, require);
  return module.exports as Build;
}

export const sites = {
  'session()': ownSite,
  'a store that keeps JSON': storeSite('jsonValues', false),
  'a store that keeps types': storeSite('typedValues', false),
  'a store that shares its objects': storeSite('typedValues', true),
};
export type SiteName = keyof typeof sites;
