import { createHash, X509Certificate } from 'node:crypto';
import { chmodSync, readFileSync } from 'node:fs';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { findChromium } from '../support/browser.ts';
import { waitUntil } from '../support/wait-until.ts';
import { appAt } from './app.ts';
import { acceptTerms, outside, renew, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { setupMs } from './prepare.ts';

/* Chromium uses a service with --domain from outside. It enters only the host's network. The tests go on from each other. */

const host = new TestHost();
const chat = appAt(host, '/srv/chat', 443);
const uploadBytes = 3_000_000;
let browser: Browser;
let page: Page;
let uploads = 0;

/** Chromium then trusts what this intermediate certificate has signed, and nothing else of Pebble's. */
function digestOfIssuer(): string {
  const { publicKey } = new X509Certificate(readFileSync(host.pathOf('/etc/letsencrypt/live/limpet-chat/chain.pem')));
  const key = publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(key).digest('base64');
}

beforeAll(async () => {
  await host.boot();
  await host.run(
    `apt-get install -y certbot git\nip address add ${outside} dev lo\necho ${outside} chat.test >>/etc/hosts`,
  );
  await startAuthority(host);
  await chat.create();
  host.write('/srv/chat/app.mjs', readFileSync(new URL('chat.mjs', import.meta.url), 'utf8'));
  const flags = '--domain chat.test --git --preset production --nodes 2 --drain-time 2s --keep-old 0s';
  await chat.run(`${acceptTerms}\nnpx limpet service install app.mjs ${flags}`);

  host.write('/chromium', `#!/bin/sh\nexec nsenter --net=${host.networkNamespace} ${findChromium()} "$@"\n`);
  chmodSync(host.pathOf('/chromium'), 0o755);
  const args = [
    '--no-sandbox',
    '--no-proxy-server',
    `--host-resolver-rules=MAP chat.test ${outside}`,
    `--ignore-certificate-errors-spki-list=${digestOfIssuer()}`,
  ];
  browser = await chromium.launch({ executablePath: host.pathOf('/chromium'), args });
  page = await browser.newPage();
  page.setDefaultTimeout(120_000);
}, setupMs);
afterAll(async () => {
  await browser?.close();
  await host.remove();
}, setupMs);

/** Waits for news of Ann from the release, through the event stream and through the WebSocket. Returns the pid of their sender. */
async function hear(release: string, formerPid = ''): Promise<string> {
  await page.evaluate('for (const list of Object.values(heard)) list.length = 0');
  return await waitUntil(
    async () => {
      const [stream = '', socket] = await page.evaluate<string[]>('[heard.stream.at(-1), heard.socket.at(-1)]');
      const [from, user, sender = ''] = stream.split(' ');
      const isNews = stream === socket && from === release && user === 'ann' && sender !== formerPid;
      return isNews ? sender : '';
    },
    { every: 200, what: `news from the release ${release}` },
  );
}

async function expectUpload(): Promise<void> {
  const send = `fetch('/upload', { method: 'PUT', body: new Uint8Array(${uploadBytes}).map((_, at) => at % 251) }).then((response) => response.text())`;
  const digest = createHash('sha256').update(new Uint8Array(uploadBytes).map((_, at) => at % 251));
  expect(await page.evaluate(send)).toBe(`ann ${++uploads} ${outside} ${digest.digest('hex')}`);
}

test('leads a browser to HTTP/2, where it signs in, uploads, and gets news', async () => {
  await page.goto('http://chat.test/');
  await page.fill('[name=user]', 'ann');
  await Promise.all([page.waitForEvent('load'), page.click('#in')]);
  expect(page.url()).toBe('https://chat.test/');
  expect(await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol")).toBe('h2');
  expect((await page.context().cookies()).find(({ name }) => name === 'connect.sid')?.secure).toBe(true);
  await hear('first');
  await expectUpload();
});

test('goes on after a kill of its worker', async () => {
  const pid = await hear('first');
  await host.run(`kill -9 ${pid}`);
  await hear('first', pid);
  await expectUpload();
});

test('keeps its stream and its WebSocket open through a renewal', async () => {
  const connections = `ss -Htn state established sport = 443 dst ${outside} | awk '{ print $4 }' | sort`;
  const pid = await hear('first');
  const before = (await host.run(connections)).split('\n');
  await renew(host, 'chat');
  expect(await hear('first')).toBe(pid);
  expect(before).toEqual(expect.arrayContaining((await host.run(connections)).split('\n')));
  await expectUpload();
});

test('gets the new release after a push, and stays signed in', async () => {
  await chat.push("sed -i 's/first/second/' app.mjs");
  await page.reload();
  expect(await page.title()).toBe('second');
  await hear('second');
  await expectUpload();
});
