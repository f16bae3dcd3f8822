// Peers that come as npm packages and that the project does not depend on: installed beside it when they are measured first.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const versions = { pm2: '7.0.4' };
const project = fileURLToPath(new URL('../../..', import.meta.url));
const folder = join(project, 'node_modules/.cache/limpet-peers');
const installMs = 180_000;

const readVersion = (place, name) => {
  const file = join(place, 'node_modules', name, 'package.json');
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')).version : null;
};

/** Where the package is; throws when it cannot be installed. */
export function install(name) {
  const version = versions[name];
  if (readVersion(folder, name) !== version) {
    process.stderr.write(`${name} ${version}: installed into ${folder}\n`);
    mkdirSync(folder, { recursive: true });
    if (!existsSync(join(folder, 'package.json'))) writeFileSync(join(folder, 'package.json'), '{"private":true}\n');
    const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--save-exact'];
    execFileSync('npm', ['install', ...flags, `${name}@${version}`], {
      ...{ cwd: folder, timeout: installMs, stdio: ['ignore', 'ignore', 'pipe'] },
    });
  }
  return join(folder, 'node_modules', name);
}
