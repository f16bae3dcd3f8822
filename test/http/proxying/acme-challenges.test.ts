import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { get, raw } from '../../../packages/balancer/testing/harness.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import type { Rig } from '../rig/rig.ts';

const challenges = '/.well-known/acme-challenge';
const token = 'LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0';
const proof = `${token}.9jg46WB3rR_AHD-EBXdN7cBkH1WOu0tA3M9fm21mqTI`;

const webroot = mkdtempSync(join(tmpdir(), 'webroot-'));
let rig: Rig;
let port: number;
beforeAll(async () => {
  const folder = join(webroot, challenges);
  mkdirSync(join(folder, 'folder'), { recursive: true });
  writeFileSync(join(folder, token), proof);
  for (const name of ['../secret', 'folder/inner', 'page.html']) writeFileSync(join(folder, name), 'secret');
  writeFileSync(join(folder, 'large'), 'x'.repeat(1025));
  symlinkSync('../secret', join(folder, 'link'));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  rig = await startHttp2Rig({ welcome: { redirect: { to: 443 }, acmeWebroot: webroot } });
  const address = rig.cluster.balancer?.redirectAddress as AddressInfo;
  port = address.port;
});
afterAll(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
  rmSync(webroot, { recursive: true });
});

describe('with --acme-webroot, the redirect port', () => {
  test('serves the file of a challenge to GET and HEAD, and redirects other methods', async () => {
    const send = (method: string) => raw(port, get(`${challenges}/${token}`, [], method));
    expect(await send('GET')).toMatchObject({ status: 200, body: proof });
    expect(await send('HEAD')).toMatchObject({ status: 200, body: '' });
    expect(await send('DELETE')).toMatchObject({ status: 308 });
  });

  test.each([
    'missing',
    '',
    'folder',
    'folder/inner',
    'page.html',
    'large',
    'link',
    'pipe',
    '../secret',
    '..%2fsecret',
    `${token}/`,
  ])('redirects a request for "%s"', async (name) => {
    const { status, head } = await raw(port, get(`${challenges}/${name}`));
    expect([status, /Location: (\S+)/.exec(head)?.[1]]).toEqual([308, `https://a.example${challenges}/${name}`]);
  });

  test('leaves the same path on the TLS port to the app', async () => {
    const session = connectHttp2(rig.port);
    expect((await ask(session, { ':path': `${challenges}/${token}` })).body).toBe(`GET ${challenges}/${token}`);
    session.destroy();
  });

  test('serves a challenge while no node is ready', async () => {
    rig.cluster.publishWithout(rig.cluster.view.ring);
    await rig.cluster.until('stats', rig.cluster.told.filter(({ kind }) => kind === 'stats').length + 1);
    expect(await raw(port, get(`${challenges}/${token}`))).toMatchObject({ status: 200, body: proof });
  });
});
