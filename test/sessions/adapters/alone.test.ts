import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
// @ts-expect-error: apps as their users write them, without types
import * as examples from '../../apps/sessions/apps.mjs';
import { Client } from '../../support/client.ts';

/** The example apps by themselves, as `node app.js` runs them; failover.test.ts runs them in a cluster. */
const { apps, listener } = examples as { apps: object; listener: RequestListener };
const server = createServer(listener);
beforeAll(async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
});
afterAll(() => {
  server.close();
  server.closeAllConnections();
});

describe('an adapter without a cluster', () => {
  test.each(Object.keys(apps))('signs in, saves changes in place and signs out with %s', async (app) => {
    const client = new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const other = new Client(client.url);
    const ask = async (method: string, path: string, cookie?: string) => {
      const headers = { 'x-app': app, ...(cookie && { cookie }) };
      const response = await (cookie === undefined ? client : other).send(path, { method, headers });
      return [response.status < 300, response.json()];
    };
    const nobody = [true, { node: null, name: null, since: false, cart: null }];
    expect(await ask('GET', '/')).toEqual(nobody);
    expect(client.cookies.size).toBe(0);
    await ask('POST', '/login/mia');
    const cookie = client.cookieHeader;
    await ask('POST', '/add/tea');
    await ask('POST', '/add/tea');
    expect(await ask('GET', '/')).toEqual([true, { node: null, name: 'mia', since: true, cart: [['tea', 2]] }]);
    await ask('POST', '/login/max');
    expect(client.cookieHeader).not.toBe(cookie);
    expect(await ask('GET', '/', cookie)).toEqual(nobody);
    expect(await ask('GET', '/')).toEqual([true, { node: null, name: 'max', since: true, cart: [] }]);
    expect(await ask('POST', '/logout')).toEqual(nobody);
    expect(await ask('GET', '/')).toEqual(nobody);
    client.close();
    other.close();
  });
});
