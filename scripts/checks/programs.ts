import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';

/** The programs that checks need beside Node: their Debian package, and their file if they have no command. */
const programs = {
  chromium: ['chromium'],
  curl: ['curl'],
  debootstrap: ['debootstrap'],
  'django-admin': ['python3-django'],
  gunicorn: ['gunicorn'],
  haproxy: ['haproxy'],
  ip: ['iproute2'],
  jetty: ['jetty9', '/usr/share/jetty9/start.jar'],
  memcached: ['memcached'],
  nginx: ['nginx'],
  php: ['php-cli'],
  promtool: ['prometheus'],
  'redis-server': ['redis-server'],
  tmux: ['tmux'],
  tomcat: ['tomcat10-common', '/usr/share/tomcat10/bin/bootstrap.jar'],
} satisfies Record<string, [debianPackage: string, file?: string]>;

export type Program = keyof typeof programs;

const hasCommand = (name: string): boolean =>
  (process.env['PATH'] ?? '').split(delimiter).some((folder) => existsSync(join(folder, name)));

const succeeds = (line: string, cwd = '.'): boolean =>
  spawnSync('bash', ['-c', line], { cwd, stdio: 'inherit', timeout: 600_000 }).status === 0;

/** The Debian packages of those programs that are not installed. */
export const findMissing = (needs: readonly Program[]): readonly string[] =>
  [...new Set(needs)].flatMap((name) => {
    const [debianPackage = '', file] = programs[name];
    return (file === undefined ? hasCommand(name) : existsSync(file)) ? [] : [debianPackage];
  });

/** Installs what is missing, if this is root and there is apt. RUNLEVEL keeps the packages from starting their services. */
export function installPrograms(needs: readonly Program[]): void {
  const missing = findMissing(needs).join(' ');
  if (missing === '') return;
  console.log(`missing programs: ${missing}`);
  if (process.getuid?.() !== 0 || !hasCommand('apt-get')) return;
  succeeds(
    `export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1; apt-get -qq update && apt-get -qq install -y --no-install-recommends ${missing}`,
  );
}

/**
 * The folder with the `node` of this major or exact version, which is downloaded once; null if that fails. The build of conda-forge is
 * preferred. It lacks some exact versions, and its Node 26 has another nghttp2 than Node's own, which ends a whole connection for one malformed stream.
 */
export function findNode(version: number | string): string | null {
  const folder = resolve(`node_modules/.cache/node-${version}`);
  const bin = join(folder, 'bin');
  if (existsSync(join(bin, 'node'))) return bin;
  rmSync(folder, { recursive: true, force: true });
  if (typeof version === 'number' && version < 26 && hasCommand('micromamba')) {
    succeeds(`micromamba create --yes --quiet --prefix '${folder}' --channel conda-forge nodejs=${version}`);
  } else {
    mkdirSync(folder, { recursive: true });
    const name = `node-${process.platform}-${process.arch}@${version === 26 ? '26.15.1' : version}`;
    succeeds(`tar -xzf "$(npm pack --silent ${name})" --strip-components=1`, folder);
  }
  return existsSync(join(bin, 'node')) ? bin : null;
}
