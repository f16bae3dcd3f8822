import { chmodSync, cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { eventOf, savedFiles } from '../../support/full-stop.ts';

/**
 * One run directory per format that there has ever been, as a cluster of that time left it. Every later version must load
 * each of them; what is in it does not expire before the year 2100.
 */
const leftAt = (name: string): string => fileURLToPath(new URL(`../../fixtures/${name}`, import.meta.url));

/** The ids in format 1: a session with every type, one that was destroyed, one past its absolute end, a plain one. */
const ada = 'EAEBAQEBAQEBAQEBAQEBAQEBAQEBARKHzQ2tBYRV';
const destroyed = 'EAICAgICAgICAgICAgICAgICAgICAk8Lg1Wz5zkj';
const ended = 'EAMDAwMDAwMDAwMDAwMDAwMDAwMDA-fIz-cTFAg4';
const dora = 'EAQEBAQEBAQEBAQEBAQEBAQEBAQEBGruYFik9ven';

function folderOf(name: string, keepKeys: boolean): string {
  const folder = temporaryFolder();
  cpSync(leftAt(name), join(folder, '.limpet'), {
    recursive: true,
    filter: (path) => keepKeys || !path.endsWith('keys'),
  });
  // A checkout does not keep the mode.
  if (keepKeys) chmodSync(join(folder, '.limpet', 'keys'), 0o600);
  return folder;
}

function clientOf(cluster: SpawnedCluster, id: string): Client {
  const client = new Client(cluster.url);
  client.cookies.set('JSESSIONID', id);
  return client;
}

test('the earliest session file is loaded, with every type in it', async () => {
  const cluster = await startCluster({ folder: folderOf('full-stop-1', true), nodes: 2 });
  expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ sessions: 2, expired: 1, unverified: 0, missing: 0 });
  const client = clientOf(cluster, ada);
  expect((await client.get('/api/me')).json()).toMatchObject({ name: 'Ada', count: 41, id: ada });
  expect((await client.get('/types')).json()).toEqual({ changed: [], of: 12 });
  expect((await client.post('/api/counter')).json().count).toBe(42);
  expect((await clientOf(cluster, dora).get('/api/me')).json()).toMatchObject({ name: 'Dora', count: 7 });
  for (const id of [destroyed, ended]) {
    expect((await clientOf(cluster, id).get('/api/me')).json()).toMatchObject({ name: null, count: 0 });
  }
});

test('serves no saved session under other keys, and counts them all', async () => {
  const cluster = await startCluster({ folder: folderOf('full-stop-1', false), nodes: 2 });
  expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ sessions: 0, expired: 1, unverified: 2 });
  expect((await clientOf(cluster, ada).get('/api/me')).json()).toMatchObject({ name: null, count: 0 });
  expect(savedFiles(cluster)).toEqual([]);
  expect(readFileSync(join(cluster.runDir, 'keys'), 'utf8')).not.toBe(
    readFileSync(join(leftAt('full-stop-1'), 'keys'), 'utf8'),
  );
});

test.each([1, 2])(
  'loads the sessions, a logout and a stored response from a run directory of contract %i',
  async (contract) => {
    const name = `run-directory-${contract}`;
    const ids = JSON.parse(readFileSync(join(leftAt(name), 'ids.json'), 'utf8'));
    const cluster = await startCluster({ folder: folderOf(name, true), nodes: 2 });
    expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ sessions: 7, expired: 0, unverified: 0, missing: 0 });
    expect(await cluster.status()).toMatchObject({ view: { term: 2 } });
    expect(savedFiles(cluster)).toEqual([]);
    const client = clientOf(cluster, ids.ada);
    expect((await client.get('/types')).json()).toEqual({ changed: [], of: 12 });
    const headers = { 'Idempotency-Key': '"8e03978e-40d5-43dd-bc93-6894a57f9324"' };
    expect((await client.send('/api/counter', { method: 'POST', headers })).json().count).toBe(1);
    expect((await client.get('/api/me')).json()).toMatchObject({ name: 'Ada', count: 2 });
    expect((await clientOf(cluster, ids.destroyed).get('/api/me')).json().name).toBe(null);
    for (const [at, id] of ids.counters.entries()) {
      expect((await clientOf(cluster, id).post('/api/counter')).json().count).toBe(at + 2);
    }
  },
);
