import { readFileSync } from 'node:fs';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { formatFrontConfig, frontConfigFile } from '../front/front-files.ts';
import { describeSites, isAlone, planInnerPorts, readSites } from '../front/sites.ts';
import { chooseJobs } from '../plan/choose-jobs.ts';
import { hasMigrated } from '../push/migration.ts';
import { formatHook, formatServiceUnit, type ServicePlan } from '../systemd/service-files.ts';
import { digestOf, listDamagedRecords, readServices, recordFileOf, serviceNamed } from './installed-services.ts';

/* The files of sites that earlier releases have installed. Reads below /etc and /var/lib go to such a fixture. */

const fixture = vi.hoisted(() => ({ commit: '' }));

vi.mock('node:fs', async (importOriginal) => {
  const fs = await importOriginal<typeof import('node:fs')>();
  const root = (): string => `${import.meta.dirname}/../../../../test/fixtures/stored-${fixture.commit}/sites`;
  const redirected = (['existsSync', 'lstatSync', 'readdirSync', 'readFileSync', 'statSync'] as const).map((name) => [
    name,
    (path: string, ...rest: unknown[]) =>
      Reflect.apply(fs[name], fs, [/^\/(?:etc|var\/lib)\//.test(path) ? root() + path : path, ...rest]),
  ]);
  return { ...fs, ...Object.fromEntries(redirected) };
});

const read = (path: string): string => readFileSync(path, 'utf8');
const linesOf = (text: string, pattern: RegExp): string[] => text.split('\n').filter((line) => pattern.test(line));

function planOf(name: string): ServicePlan {
  const service = serviceNamed(readServices(), name);
  const hookCommand = usesMachineLimpet(service)
    ? service.command
    : `${service.folder}/node_modules/limpet/bin/limpet.js`;
  return { ...service, addresses: [], stopSeconds: 160, hookCommand };
}

const useFixture = (commit: string): void =>
  beforeEach(() => {
    fixture.commit = commit;
  });

describe.each([
  ['4.0.0', '841274b9', ['books', 'wiki']],
  ['5.0.0', '1bd42a9a', ['guide', 'notes']],
])('with the files of %s, Limpet', (_, commit, names) => {
  useFixture(commit);

  test("reads root's records whole", () => {
    expect(listDamagedRecords()).toEqual([]);
    expect(readServices()).toMatchObject(names.map((name) => JSON.parse(read(recordFileOf(name)))));
  });

  test('takes none of the units and hooks for edited by hand', () => {
    const digests = readServices().flatMap((service) => Object.entries(service.digests));
    expect(digests).toHaveLength(7);
    for (const [path, digest] of digests) expect(digestOf(read(path)), path).toBe(digest);
  });

  test.each(names)('starts %s with the same arguments after the next install', (name) => {
    const stored = linesOf(read(`/etc/systemd/system/${name}.service`), /^ExecStart=/);
    expect(stored).toHaveLength(1);
    expect(linesOf(formatServiceUnit(planOf(name)), /^ExecStart=/)).toEqual(stored);
  });
});

describe('with the two sites of 4.0.0, Limpet', () => {
  useFixture('841274b9');

  test('keeps both sites behind the front, with their order, domains and ports', async () => {
    const sites = readSites();
    expect(sites.filter(isAlone)).toEqual([]);
    expect(await Promise.all(sites.map((site) => planInnerPorts(site.name, site)))).toEqual([
      { https: 803, http: 804 },
      { https: 801, http: 802 },
    ]);
    const routes = /^(?:backend| +(?:use_backend|default_backend|server)) /;
    const written = formatFrontConfig(describeSites(sites.toReversed()), { hasIpv6: true, files: 1_048_576 }, 'id');
    expect(linesOf(written, routes)).toEqual(linesOf(read(frontConfigFile), routes));
  });

  test('replaces and drops a job by its name', () => {
    const stored = planOf('books').start.flags['--job'] ?? [];
    const flags = new Map([
      ['--job', ['worker: node worker.js']],
      ['--drop-job', ['export']],
    ]);
    expect(chooseJobs(flags, stored)).toEqual(['worker: node worker.js', stored[1]]);
  });

  test('keeps the migration in the next hook, and knows which release has run it', () => {
    const stored = linesOf(read('/var/lib/books/repo.git/hooks/post-receive'), /^exec .*--migrate=/);
    expect(stored).toHaveLength(1);
    expect(linesOf(formatHook(planOf('books')), /^exec /)).toEqual(stored);
    const [{ folder }] = JSON.parse(read('/var/lib/books/limpet/wishes.json')).versions;
    expect([folder, '/var/lib/books/releases/0-installed'].map(hasMigrated)).toEqual([true, false]);
  });
});

describe("with a static site and an app that run the machine's Limpet 5.0.0, Limpet", () => {
  useFixture('1bd42a9a');

  test.each(['guide', 'notes'])('keeps the build and the app of %s in the next hook', (name) => {
    const stored = linesOf(read(`/var/lib/${name}/repo.git/hooks/pre-receive`), /^exec /);
    expect(stored).toHaveLength(1);
    expect(linesOf(formatHook(planOf(name)), /^exec /)).toEqual(stored);
  });
});
