import { mkdirSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { startKilledSite } from './killed-site.ts';
import { write } from './push-site.ts';

/* The decisive moments. killed.long.test.ts kills a push at every change. */

test('a start serves the release of a killed push only if the supervisor has finished its deploy', async () => {
  const site = await startKilledSite(2);
  const { at, served } = site;
  const killHookWhen = async (isDue: () => Promise<boolean>, over: string): Promise<void> => {
    const pushing = site.push(`OVER=${over}`);
    await waitUntil(isDue);
    process.kill(Number(site.read('hook.pid')), 'SIGKILL');
    expect((await pushing).code).not.toBe(0);
  };
  const first = realpathSync(at('current'));
  write(join(site.work, 'uploads/new/picture'), '');
  await site.commit('watched');
  // It has all users, but could still be rolled back.
  await killHookWhen(async () => (await served()) === 'watched watched', '1h');
  expect(realpathSync(at('current'))).toBe(first);
  await site.restart();
  expect(await served()).toBe('first first');

  await site.sh('git rm -qr uploads/watched uploads/new');
  await site.commit('second');
  site.save('saved');
  write(at('hold-second'), '');
  await killHookWhen(async () => (await site.status()).versions.length > 1, '0s');
  rmSync(at('hold-second'));
  await waitUntil(() => realpathSync(at('current')) !== first);
  await site.restart();
  expect(await served()).toBe('second second');

  const { code, output } = await site.push();
  expect([code, output.includes('Building')], output).toEqual([0, false]);
  await site.expectFinished('second', 'first', 'saved');
  expect([readdirSync(at('releases')).length, readdirSync(at('shared/uploads'))]).toEqual([2, ['first', 'second']]);
});

test('a push has succeeded when its release serves, whatever fails later, and a rollback finishes a killed one first', async () => {
  const site = await startKilledSite();
  const { at, served } = site;
  await site.commit('second');
  site.save('saved');
  mkdirSync(at('shared/db.json.new-by-limpet/obstacle'), { recursive: true });
  const { code, output } = await site.push();
  expect([code, await served(), site.read('current/db.json')], output).toEqual([0, 'second second', 'saved']);
  expect(output).toContain('warning: the shared files could not be updated');

  rmSync(at('shared/db.json.new-by-limpet'), { recursive: true });
  await site.commit('third');
  expect((await site.push('KILL_AT=previous.new')).output).toContain('killed at');
  expect(await served()).toBe('third third');
  expect((await site.limpet('rollback', '--previous')).code).toBe(0);
  expect([await served(), site.read('current/db.json')]).toEqual(['second second', 'saved']);
});
