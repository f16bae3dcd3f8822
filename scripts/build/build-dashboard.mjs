// Builds packages/dashboard only if its sources have changed, because every `npm start` runs this.
import { copyFileSync, readdirSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../packages/dashboard/', import.meta.url));
const outputs = new Set(['dist', 'node_modules']);

/** The modification time of the newest file below `folder`, or 0 if there is none. */
function newestIn(folder, left = new Set()) {
  const times = readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !left.has(name))
    .map((entry) => {
      const path = join(folder, entry.name);
      return entry.isDirectory() ? newestIn(path) : statSync(path).mtimeMs;
    });
  return Math.max(0, ...times);
}

const built = statSync(join(root, 'dist', 'index.html'), { throwIfNoEntry: false })?.mtimeMs ?? 0;
if (newestIn(root, outputs) > built) {
  const { build } = await import('vite');
  await build({ root, logLevel: 'warn' });
  // Vite collects the licences of programs, not of fonts.
  const font = createRequire(import.meta.url).resolve('@fontsource-variable/geist/package.json');
  copyFileSync(join(dirname(font), 'LICENSE'), join(root, 'dist', 'font-licence.txt'));
}
