import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';

const readme = readFileSync(join(repositoryRoot, 'README.md'), 'utf8');

/** The example app of the README. */
export const [, readmeApp = ''] = /^`app\.mjs`:\n\n```js\n(.*?)^```$/ms.exec(readme) ?? [];
