import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startServer } from '../../../packages/session/testing/server.ts';
import { runCommand } from '../command.ts';
import { type Backend, fixture, startEach } from './backend.ts';

/** PHP's own server. `sessions`: a folder that all of them keep sessions in; without it each has its own. */
export const startPhps = (
  names: readonly string[],
  { cookie = 'PHPSESSID', sessions = '' } = {},
): Promise<readonly Backend[]> =>
  startEach(names, (name) =>
    startServer('php', (port, folder) => {
      const kept = sessions || join(folder, 'sessions');
      mkdirSync(kept, { recursive: true });
      const settings = [`node=${name}`, `session.name=${cookie}`, `session.save_path=${kept}`];
      return [...settings.flatMap((setting) => ['-d', setting]), '-S', `127.0.0.1:${port}`, '-t', fixture('php')];
    }),
  );

/**
 * Django's own server. `sessions` is its SESSION_ENGINE: `db` (Django's default) uses a shared database, and `cache` uses
 * the memory of each process.
 */
export async function startDjangos(
  names: readonly string[],
  folder: string,
  { cookie = 'sessionid', sessions = 'db' }: { cookie?: string; sessions?: 'db' | 'cache' } = {},
): Promise<readonly Backend[]> {
  const environment = (name: string): readonly string[] => [
    ...[`SITE_NODE=${name}`, `SITE_DATABASE=${join(folder, 'site.sqlite3')}`],
    ...[`SITE_SESSIONS=${sessions}`, `SITE_COOKIE=${cookie}`, 'PYTHONDONTWRITEBYTECODE=1'],
  ];
  const site = ['--settings=django_site', `--pythonpath=${fixture('')}`];
  const made = await runCommand('env', [...environment('none'), 'django-admin', 'migrate', ...site]);
  if (made.code !== 0) throw new Error(`django-admin migrate failed:\n${made.stderr}`);
  return startEach(names, (name) =>
    startServer('env', (port) => [
      ...[...environment(name), 'django-admin', 'runserver', `127.0.0.1:${port}`, '--noreload', ...site],
    ]),
  );
}

/** Starts a program of test/fixtures/backends with a port and a name. */
export const startNodeApps = (
  names: readonly string[],
  app: 'express-app.mjs' | 'socket-io-app.mjs' | 'recorded-app.mjs',
): Promise<readonly Backend[]> =>
  startEach(names, (name) => startServer(process.execPath, (port) => [fixture(app), String(port), name]));
