import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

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
  jq: ['jq'],
  tomcat: ['tomcat10-common', '/usr/share/tomcat10/bin/bootstrap.jar'],
} satisfies Record<string, [debianPackage: string, file?: string]>;

export type Program = keyof typeof programs;

const hasCommand = (name: string): boolean =>
  (process.env['PATH'] ?? '').split(delimiter).some((folder) => existsSync(join(folder, name)));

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
  const line = `export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1; apt-get -qq update && apt-get -qq install -y --no-install-recommends ${missing}`;
  spawnSync('bash', ['-c', line], { stdio: 'inherit', timeout: 600_000 });
}
