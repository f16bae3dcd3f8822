import { readFileSync } from 'node:fs';
import { attempt } from '@limpet/core';

/** The npm scripts beside the one that started this process, by name. `manifest`: npm's variable `npm_package_json`. */
export const scriptsOf = (manifest: string | undefined): Readonly<Record<string, string>> =>
  manifest === undefined ? {} : attempt(() => JSON.parse(readFileSync(manifest, 'utf8')).scripts ?? {}, {});
