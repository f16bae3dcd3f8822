// Makes the tarball, limpet-<version>.tgz, as `npm pack` does. `--out` names another folder for it.
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const root = fileURLToPath(new URL('../..', import.meta.url));
const { out = root } = parseArgs({ options: { out: { type: 'string' } } }).values;
mkdirSync(out, { recursive: true });
const npm = process.env.npm_execpath;
const [command, first] = npm ? [process.execPath, [npm]] : ['npm', []];
execFileSync(command, [...first, 'pack', '--silent', '--pack-destination', resolve(out)], {
  cwd: root,
  stdio: ['ignore', 'inherit', 'inherit'],
});
