import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Programs that run already: each answers with its name. */
const programs: Server[] = [];
const urls: Record<string, string> = {};

beforeAll(async () => {
  for (const name of ['old', 'shop', 'new']) {
    const program = createServer((_, response) => response.end(name));
    programs.push(program);
    await new Promise<void>((resolve) => program.listen(0, '127.0.0.1', resolve));
    urls[name] = `http://127.0.0.1:${(program.address() as AddressInfo).port}`;
  }
});
afterAll(() => {
  for (const program of programs) program.close();
});

test('routes hosts and paths to an app and pools by a YAML file, and a reload moves them', async () => {
  const folder = temporaryFolder();
  const write = (old: string) =>
    writeFileSync(
      join(folder, 'limpet.config.yaml'),
      `nodes: 1
pools:
  old: { paths: [/old], upstream: { n1: "${urls[old]}" } }
  shop: { hosts: ["*.shop.example"], upstream: ["n1=${urls.shop}"] }
`,
    );
  write('old');
  const cluster = await startCluster({ folder, nodes: 1 });
  const respond = async (path: string, host = 'a.example') =>
    (await fetchOnce(new URL(path, cluster.url), { headers: { host } })).body;

  expect(await respond('/')).toContain('"node":"n1"');
  expect(await respond('/older')).toContain('no such page');
  expect([await respond('/old/page'), await respond('/old', 'www.shop.example')]).toEqual(['old', 'shop']);

  write('new');
  const reloaded = await runLimpet(['reload'], { folder });
  expect([reloaded.code, reloaded.stderr]).toEqual([0, '']);
  await waitUntil(async () => (await respond('/old')) === 'new', { what: 'an answer of the new program' });

  writeFileSync(join(folder, 'limpet.config.yaml'), 'pools:\n  old: { upstream: {} }\n');
  const refused = await runLimpet(['reload'], { folder });
  expect(refused.code).toBe(2);
  expect(refused.stderr).toContain('"pools.old.upstream" in ');
  expect(await respond('/old')).toBe('new');
});
