import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from '../app.ts';
import { TestHost } from '../host.ts';
import { setupMs, tarballName, version } from '../prepare.ts';
import { addAddress, installSites } from './stored-sites.ts';

/* These sites need ports 443 and 80, so they have a host of their own. Each test continues from the one before it. */

const host = new TestHost();
const books = appAt(host, '/srv/books', 443);
const names = ['books', 'wiki'];

const curl = (address: string): Promise<string> => host.run(`curl -fsS -m 60 -b ~/jar -c ~/jar https://${address}`);
const readJson = async (command: string) => JSON.parse(await host.run(command));
const readCertificates = (): Promise<string> => host.run('sha256sum /etc/limpet/*.https/site.pem');

/** Root's records, without the digests of the files that each install rewrites. */
const readRecords = (): Promise<object[]> =>
  Promise.all(
    names.map(async (name) => {
      const {
        digests: _digests,
        launcher: _launcher,
        ...rest
      } = await readJson(`cat /etc/limpet/${name}.service.json`);
      return rest;
    }),
  );

let visits = 0;

/** Expects that each domain still has its session, and each job its name and its state. */
async function expectSites(release: string): Promise<void> {
  visits += 1;
  for (const domain of ['books.test', 'wiki.test', 'www.wiki.test']) expect(await curl(domain)).toBe(`visit ${visits}`);
  for (const name of names) {
    expect((await readJson(`cat /var/lib/${name}/limpet/cluster.json`)).release.version).toBe(release);
    await host.until(`limpet status --service ${name} | grep -E '^(worker|j1) .* running '`);
  }
  expect((await readJson('limpet status --json --service books')).jobs).toMatchObject([
    { id: 'export', state: 'drained' },
    { id: 'report', state: 'waiting', schedule: '0 0 29 2 *', lastEnd: { how: 'exit 3' } },
    { id: 'worker', state: 'running' },
  ]);
  expect(await curl('books.test/uploads/report')).toBe('ran');
}

beforeAll(async () => {
  await host.boot();
  await installSites(host);
  await expectSites('4.0.0');
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('two sites that 4.0.0 has installed, with named jobs and a migration', () => {
  test('warn at a rollback that the database stays migrated', async () => {
    for (const name of names)
      await host.run(`cd /srv/${name}\ncp /srv/shop/${tarballName} new.tgz\nnpm install ./new.tgz`);
    expect(await books.run('limpet rollback --previous')).toContain('The database stays migrated');
    expect(await host.run('readlink /var/lib/books/current')).toMatch(/0-installed$/);
  });

  test('migrate through the old hook, and keep their sessions and jobs through limpet upgrade', async () => {
    await books.push('cp /srv/books/{new.tgz,package*.json} .\necho second >schema');
    expect(await curl('books.test/uploads/migrated')).toBe('first\nsecond');
    for (const name of names) await host.run(`limpet upgrade --service ${name}`);
    await expectSites(version);
  });

  test('keep their flags, ports, certificates and migration through the next install', async () => {
    const [records, certificates] = [await readRecords(), await readCertificates()];
    for (const name of names)
      expect(await host.run(`cd /srv/${name}\nnpx limpet service install`)).not.toContain('changed by hand');
    expect(await readRecords()).toMatchObject(records);
    expect(await readCertificates()).toBe(certificates);
    expect(await books.push('echo third >schema')).toMatch(/serves all users.*is accepted/s);
    expect(await curl('books.test/uploads/migrated')).toBe('first\nsecond\nthird');
    await expectSites(version);
  });

  test('come back after a reboot, and the first site still gets requests without a name', async () => {
    await host.reboot();
    await addAddress(host);
    await expectSites(version);
    expect(await host.run('curl -fsSk https://127.0.0.1/uploads/migrated')).toBe('first\nsecond\nthird');
  });
});
