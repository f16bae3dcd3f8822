import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../house/tree.ts';

const readme = readFileSync(join(repositoryRoot, 'README.md'), 'utf8');

/** The app that the README has its readers write. */
export const [, readmeApp = ''] = /^`app\.mjs`:\n\n```js\n(.*?)^```$/ms.exec(readme) ?? [];
