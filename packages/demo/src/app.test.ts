import { mkdtemp, rm } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ledgerDelayMs, openLedger } from './bank/ledger.ts';
import { createApp } from './web/create-app.ts';

let url = '';
let close: () => Promise<unknown> = async () => {};

beforeAll(async () => {
  const folder = await mkdtemp(join(tmpdir(), 'limpet-app-'));
  const server = createApp(openLedger(folder)).listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  close = async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(folder, { recursive: true });
  };
});
afterAll(() => close());

/** A browser with a cookie jar that does not follow redirects. */
function browser() {
  const jar = new Map<string, string>();
  const ask = async (method: string, path: string, body?: object, headers: Record<string, string> = {}) => {
    const cookie = [...jar].map(([name, value]) => `${name}=${value}`).join('; ');
    const form = !path.startsWith('/api/');
    const response = await fetch(url + path, {
      method,
      redirect: 'manual',
      headers: {
        ...(cookie ? { cookie } : {}),
        ...(body && !form ? { 'content-type': 'application/json' } : {}),
        ...headers,
      },
      ...(body ? { body: form ? new URLSearchParams(body as Record<string, string>) : JSON.stringify(body) } : {}),
    });
    for (const line of response.headers.getSetCookie()) {
      const [name = '', value = ''] = (line.split(';')[0] ?? '').split('=');
      if (value === '' || /expires=Thu, 01 Jan 1970/i.test(line)) jar.delete(name);
      else jar.set(name, value);
    }
    return { status: response.status, headers: response.headers, text: await response.text() };
  };
  const json = async (method: string, path: string, body?: object, headers?: Record<string, string>) => {
    const response = await ask(method, path, body, headers);
    return { status: response.status, data: JSON.parse(response.text) as Record<string, unknown> };
  };
  return { jar, ask, json };
}

test('creates no session for the start page', async () => {
  const { ask } = browser();
  for (const path of ['/', '/api/counter', '/api/me', '/overview', '/style.css', '/nowhere'])
    expect((await ask('GET', path)).headers.getSetCookie()).toEqual([]);
  expect((await ask('GET', '/')).status).toBe(200);
});

test('reads the ledger once after sign-in, and makes a repeated transfer once', async () => {
  const { ask, json, jar } = browser();
  expect(await ask('POST', '/sign-in', { account: 'harbour' })).toMatchObject({ status: 303 });
  expect(jar.size).toBe(1);

  const cold = await json('GET', '/api/overview');
  expect(cold.data).toMatchObject({ account: 'harbour', warm: false, source: 'ledger', moved: null });
  expect(cold.data.ms).toBeGreaterThan(ledgerDelayMs - 2);
  const warm = await json('GET', '/api/overview');
  expect(warm.data).toMatchObject({ warm: true, source: 'session', overview: cold.data.overview });

  const { balanceCents } = (await json('GET', '/api/balance')).data;
  const request = { payee: 'Harbour Bakery', amount: '12.50' };
  const first = await json('POST', '/api/transfer', request, { 'idempotency-key': 'key-1' });
  expect(first.data).toMatchObject({ repeated: false, balanceCents: Number(balanceCents) - 1_250 });
  const again = await json('POST', '/api/transfer', request, { 'idempotency-key': 'key-1' });
  expect(again.data).toMatchObject({
    repeated: true,
    transfer: first.data.transfer,
    balanceCents: Number(balanceCents) - 1_250,
  });
  expect((await json('POST', '/api/transfer', request)).status).toBe(400);
  expect((await json('GET', '/api/transactions')).data).toMatchObject({ transfers: [{ cents: 1_250 }] });

  expect(await ask('POST', '/sign-out')).toMatchObject({ status: 303 });
  expect((await json('GET', '/api/me')).status).toBe(401);
});

test('answers two concurrent first overviews correctly', async () => {
  const { ask, json } = browser();
  await ask('POST', '/sign-in', { account: 'pier' });
  const [one, two] = await Promise.all([json('GET', '/api/overview'), json('GET', '/api/overview')]);
  expect(one.data.overview).toEqual(two.data.overview);
});

test('says on each page of an account where its response came from', async () => {
  const { ask } = browser();
  await ask('POST', '/sign-in', { account: '<b>pier & co</b>' });
  expect((await ask('GET', '/overview')).text).toMatch(/cold: \d+ ms, from the ledger/);
  for (const path of ['/overview', '/balance', '/transactions', '/transfer', '/preferences']) {
    const page = await ask('GET', path);
    expect(page.text).toMatch(/warm: [\d.]+ ms, from the session/);
    expect(page.text).toContain('answered by');
    expect(page.text).toContain('&lt;b&gt;pier &amp; co&lt;/b&gt;');
    expect(page.text).not.toContain('<b>pier');
    expect(page.headers.get('content-security-policy')).toContain("default-src 'none'");
  }
});

test('makes one transfer when the form is sent twice', async () => {
  const { ask, json } = browser();
  await ask('POST', '/sign-in', { account: 'harbour' });
  const key = /name="key" value="([^"]+)"/.exec((await ask('GET', '/transfer')).text)?.[1] ?? '';
  const form = { key, payee: 'Coast Tram', amount: '2' };
  const [one, two] = [await ask('POST', '/transfer', form), await ask('POST', '/transfer', form)];
  expect(one.status).toBe(303);
  expect(two.headers.get('location')).toBe(one.headers.get('location'));
  expect((await ask('GET', one.headers.get('location') ?? '')).text).toContain('2.00 sent to Coast Tram.');
  expect((await json('GET', '/api/transactions')).data.transfers).toHaveLength(1);
  const poor = await ask('POST', '/transfer', { key: 'other', payee: 'Coast Tram', amount: '1000000' });
  expect(poor.status).toBe(409);
  expect(poor.text).toContain('the balance is smaller than that');
});

test('keeps preferences, and ignores unknown values', async () => {
  const { ask, json } = browser();
  await ask('POST', '/sign-in', { account: 'harbour' });
  await ask('POST', '/preferences', { theme: 'dark', amounts: 'comma', rows: '7' });
  expect((await json('GET', '/api/preferences')).data.preferences).toEqual({
    theme: 'dark',
    amounts: 'comma',
    rows: 10,
  });
  expect((await ask('GET', '/preferences')).text).toContain('data-theme="dark"');
});

test('changes the session id at sign-in', async () => {
  const { ask, jar } = browser();
  await ask('POST', '/api/counter');
  const before = [...jar.values()];
  await ask('POST', '/sign-in', { account: 'harbour' });
  expect([...jar.values()]).not.toEqual(before);
});

test('refuses a form from another origin', async () => {
  const { ask } = browser();
  const from = (headers: Record<string, string>) => ask('POST', '/sign-in', { account: 'harbour' }, headers);
  expect((await from({ origin: 'https://elsewhere.example' })).status).toBe(403);
  expect((await from({ origin: 'null' })).status).toBe(403);
  expect((await from({ 'sec-fetch-site': 'cross-site' })).status).toBe(403);
  expect((await from({ origin: url })).status).toBe(303);
});

test('counts in the session, and survives a garbled body', async () => {
  const { ask, json } = browser();
  expect((await json('GET', '/api/counter')).data).toMatchObject({ marker: null, counter: 0 });
  const one = await json('POST', '/api/counter');
  const two = await json('POST', '/api/counter');
  expect(two.data).toEqual({ ...one.data, counter: 2 });
  expect((await json('GET', '/api/counter')).data).toEqual(two.data);
  const garbled = await fetch(`${url}/api/counter`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{',
  });
  expect(garbled.status).toBe(400);
  expect((await ask('POST', '/sign-in', { account: '' })).status).toBe(400);
});

async function signedIn(account: string): Promise<ReturnType<typeof browser>> {
  const user = browser();
  expect((await user.ask('POST', '/sign-in', { account })).status, account).toBe(303);
  return user;
}

test('counts all transfers, and says how many the list leaves out', async () => {
  const { ask } = await signedIn('harbour');
  for (let key = 0; key < 8; key += 1) await ask('POST', '/transfer', { key, payee: 'Coast Tram', amount: '1' });
  expect((await ask('GET', '/transactions')).text).toMatch(/3 earlier transfers are left out.*10 of 3,008/s);
});

test.each(['/transfer', '/preferences'])(
  'refuses the form of %s after a change of the user, and says why',
  async (path) => {
    const { ask, json } = await signedIn('ann');
    const account = /name="account" value="([^"]+)"/.exec((await ask('GET', path)).text)?.[1];
    const form = { account, key: 'one', payee: 'Coast Tram', amount: '2', theme: 'dark' };
    await ask('POST', '/sign-in', { account: 'bob' });
    expect((await ask('POST', path, form)).text).toContain('opened as ann, and you are now signed in as bob');
    expect((await json('GET', '/api/transactions')).data.transfers).toEqual([]);
    expect((await json('GET', '/api/preferences')).data.preferences).toMatchObject({ theme: 'auto' });
    await ask('POST', '/sign-out');
    expect((await ask('POST', path, form)).text).toMatch(/Not (sent|kept): you are signed out/);
  },
);

test('keeps what was typed into a refused transfer, as text', async () => {
  const { ask } = await signedIn('harbour');
  const { text } = await ask('POST', '/transfer', { key: 'one', payee: '"><b>', amount: '1,234' });
  expect(text).toMatch(/thousands or decimals.*value="&quot;&gt;&lt;b&gt;".*value="1,234"/s);
});

test('accepts names with joiners, but none that is invisible or has a control character', async () => {
  for (const account of ['علی\u200cرضا', '👩\u200d💻']) await signedIn(account);
  for (const account of ['\u200c', 'a\u0007b'])
    expect((await browser().ask('POST', '/sign-in', { account })).text).toContain('no control character');
});

test.each(['\u200b', '\u3164', '\u2800 \u00ad', 'pay\u202eeve', 'a\u2067b'])('refuses the payee %j', async (payee) => {
  const { ask } = browser();
  await ask('POST', '/sign-in', { account: 'ann' });
  const { status, text } = await ask('POST', '/transfer', { key: 'k', payee, amount: '1' });
  expect([status, text]).toEqual([400, expect.stringContaining('with a visible one and no control character')]);
});

test('writes the amounts of a refusal in the chosen format, and names the time zone of days', async () => {
  const { ask } = browser();
  await ask('POST', '/sign-in', { account: 'ann' });
  await ask('POST', '/preferences', { amounts: 'comma' });
  const refusalOf = async (amount: string) => (await ask('POST', '/transfer', { key: 'k', payee: 'Bob', amount })).text;
  expect(await refusalOf('x')).toMatch(/like 12,50 .*placeholder="12,50"/s);
  expect(await refusalOf('0')).toContain('from 0,01 to 1.000.000,00');
  expect((await ask('GET', '/transactions')).text).toContain('Day (UTC)');
});

test('goes on warning of a lost change, on pages and in polls, until the next sign-in', async () => {
  const { ask, json, jar } = browser();
  await ask('POST', '/sign-in', { account: 'ann' });
  jar.set('demo-pages', '1');
  for (const _ of [1, 2]) {
    expect((await ask('GET', '/balance')).text).toContain('has lost changes');
    expect((await json('GET', '/api/me')).data).toMatchObject({ moved: expect.stringContaining('has lost changes') });
  }
  await ask('POST', '/sign-in', { account: 'ann' });
  expect((await ask('GET', '/balance')).text).not.toContain('has lost changes');
});

test("leads back to a button's page, but never to another site", async () => {
  const { ask } = await signedIn('harbour');
  const targetOf = async (path: string, body: object) => (await ask('POST', path, body)).headers.get('location') ?? '';
  expect(await targetOf('/shrink', { back: '/balance' })).toBe('/balance');
  expect(await targetOf('/shrink', { back: '//elsewhere.example' })).toBe('/overview');
  expect((await ask('GET', await targetOf('/preferences', {}))).text).toContain('Your preferences are kept.');
  expect((await ask('GET', '/grow')).status).toBe(303);
});

test('names the cause of a 400 and of a 413', async () => {
  const { ask } = browser();
  expect((await ask('GET', '/killed/%E0')).text).toContain('cannot be read (Failed to decode');
  expect((await ask('POST', '/sign-in', { account: 'a'.repeat(20_000) })).text).toContain('more than 16 KiB');
});
