import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { platform } from '@limpet/system';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { eventOf, killSupervisor, startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/${name}`, import.meta.url));
const tls = ['--tls-cert', fixture('tls/one.cert.pem'), '--tls-key', fixture('tls/one.key.pem')];

test('keeps both ports non-blocking when a supervisor, a balancer or the port holder starts a process', async ({
  skip,
}) => {
  skip(!platform.hasProc, 'only /proc shows whether a socket blocks');
  const folder = temporaryFolder();
  const preload = join(folder, 'blocking-spawn.cjs');
  copyFileSync(fixture('platforms/blocking-spawn.cjs'), preload);
  const env = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require=${preload}` };
  const options = { nodes: 1, folder, env, flags: [...tls, '--redirect-port', '0'] };
  const spawns = () => readFileSync(join(folder, 'spawns.log'), 'utf8').trim().split('\n');

  const first = await startCluster(options);
  await killSupervisor(first);
  const second = await startAgain(first, options);
  await waitUntil(() => spawns().length === 2, { what: 'the port holder' });
  const balancerPid = Number((await second.status()).balancers[0]?.pid);
  process.kill(balancerPid, 'SIGKILL');
  await waitUntil(() => spawns().length === 3, { what: 'a new balancer' });

  expect(spawns()).toEqual(['supervisor', 'balancer', 'holder'].map((role) => `${role} non-blocking,non-blocking`));
  const redirectUrl = String(eventOf(second, 'ready')?.['redirectUrl']);
  expect((await fetch(redirectUrl, { redirect: 'manual' })).status).toBe(308);
});
