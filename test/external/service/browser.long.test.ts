import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { appAt } from './app.ts';
import { acceptTerms, outside, renew, startAuthority } from './authority.ts';
import { launchChromium } from './chromium.ts';
import { TestHost } from './host.ts';
import { runOnMachine, setupMs } from './prepare.ts';

/* Chromium uses a service with --domain from outside. It enters only the host's network. The tests go on from each other. */

const host = new TestHost();
const chat = appAt(host, '/srv/chat', 443);
const uploadBytes = 3_000_000;
let browser: Browser;
let page: Page;
let uploads = 0;

beforeAll(async () => {
  await host.boot();
  await host.run(
    `apt-get install -y certbot git\nip address add ${outside} dev lo\necho ${outside} chat.test >>/etc/hosts`,
  );
  await startAuthority(host);
  await chat.create();
  // Only this app needs it, and each of its releases finds it there.
  await runOnMachine('npm install --no-save --no-audit --prefix . socket.io@4', host.pathOf('/'));
  host.write('/srv/chat/app.mjs', readFileSync(new URL('chat.mjs', import.meta.url), 'utf8'));
  const flags = '--domain chat.test --git --preset production --nodes 2 --drain-time 2s --keep-old 0s';
  await chat.run(`${acceptTerms}\nnpx limpet service install app.mjs ${flags}`);

  browser = await launchChromium(host, 'chat');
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

/** The ids of both people in the room, once each has heard the other. */
async function talk(room: Page, text: string): Promise<readonly string[]> {
  await room.waitForFunction('people.every(({ connected }) => connected)');
  await room.evaluate(`said.length = 0; for (const person of people) person.emit('say', '${text}')`);
  await room.waitForFunction(`['websocket', 'polling'].every((to) => said.includes(to + ' ${text}'))`);
  return await room.evaluate<string[]>('people.map(({ id }) => id)');
}

/** A visitor with a browser of their own, and so with a new TLS handshake. */
async function visitAnew(): Promise<string> {
  const visitor = await browser.newPage();
  await visitor.goto('https://chat.test/', { timeout: 0 });
  return await visitor.title().finally(() => visitor.close());
}

test(
  'turns nobody away in ten restarts, each during a download, and keeps the chat going meanwhile',
  async () => {
    const bytes = 20_000_000;
    const digest = createHash('sha256').update(Buffer.alloc(bytes, 'download')).digest('hex');
    const room = await browser.newPage();
    room.setDefaultTimeout(120_000);
    await room.goto('https://chat.test/room');
    const notices = 'journalctl --sync\njournalctl -u chat -o cat';
    let [clicks, visitors, slowestMs] = [0, 0, 0];
    const click = async (): Promise<void> => {
      const text = await page.evaluate("fetch('/click', { method: 'POST' }).then((response) => response.text())");
      expect(text).toBe(`ann ${++clicks}`);
      await spanOf(200);
    };
    const visit = async (): Promise<void> => {
      expect(await visitAnew()).toBe('second');
      visitors += 1;
    };

    for (let round = 1; round <= 10; round += 1) {
      const ids = await talk(room, `before ${round}`);
      // The reader takes nothing until the test lets it, and curl waits for it.
      const reader = `{ dd bs=1 count=1 status=none; touch /run/begun; while [ -e /run/begun ]; do sleep 0.1; done; cat; }`;
      const version = round % 2 === 0 ? '--http1.1' : '--http2';
      const download = host.run(
        `curl -fsS ${version} --limit-rate 5M https://chat.test/download?bytes=${bytes} | ${reader} | sha256sum`,
      );
      await host.until('test -e /run/begun');
      let isOver = false;
      const repeat = async (act: () => Promise<void>): Promise<void> => {
        while (!isOver) {
          const beganMs = performance.now();
          await act();
          slowestMs = Math.max(slowestMs, performance.now() - beganMs);
        }
      };
      const restart = host.run('systemctl restart chat').finally(() => {
        isOver = true;
      });
      const meanwhile = async (): Promise<void> => {
        await host.until(`${notices} | grep -c 'the stop waits for' | grep -x ${round}`);
        await visit();
        expect(await talk(room, `during ${round}`)).toEqual(ids);
        await host.run('rm /run/begun');
        expect(await download).toBe(`${digest}  -`);
      };
      await Promise.all([restart, meanwhile(), repeat(click), repeat(visit)]);
      await room.waitForFunction(`people.every(({ id }) => id && !${JSON.stringify(ids)}.includes(id))`);
      await hear('second');
    }
    await talk(room, 'at last');
    expect(await host.run(notices)).not.toMatch(/running requests? (was|were) aborted /);
    process.stdout.write(
      `${clicks} clicks and ${visitors} new visitors, the slowest took ${Math.round(slowestMs)} ms\n`,
    );
  },
  setupMs,
);
