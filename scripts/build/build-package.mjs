// Builds the files of the package `limpet`. npm runs this before it packs (`prepack`), and after an installation in a clone and in the
// copy of the repository that it makes to install from a git address (`postprepare`). Not as `prepare`: npm would run it a second time
// there, and warn everyone who installs the tarball of a script.
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** The compiler's path, or null if the development dependencies are not installed. */
function findCompiler() {
  try {
    return join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin', 'tsc');
  } catch {
    return null;
  }
}

const compiler = findCompiler();
if (compiler === null) {
  console.error(
    'limpet: not built, the development dependencies are not installed: run `npm ci`, then `npm run build`',
  );
} else {
  const run = (...args) => execFileSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  run(compiler, '-b', 'packages/limpet');
  run('scripts/build/bundle.mjs', '--without-maps');
  run('scripts/build/build-dashboard.mjs');
}
