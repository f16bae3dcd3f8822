import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError } from 'limpet';
import { getSession as getSessionOfNext } from 'limpet/next';
import { getSession } from 'limpet/request';
import { describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';

type Counted = { count?: number };

describe('getSession', () => {
  test('gives overlapping requests on shared connections their own sessions', async () => {
    const server = createServer(async (_req, res) => {
      await sleep(Math.random() * 5);
      const session = (await getSession()) as Counted;
      session.count = (session.count ?? 0) + 1;
      await sleep(Math.random() * 5);
      res.end(String(((await getSession()) as Counted).count));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const clients = Array.from(
      { length: 10 },
      () => new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
    );
    for (let round = 1; round <= 5; round += 1) {
      const responses = await Promise.all(clients.map((client) => client.get('/')));
      expect(responses.map(({ body }) => body)).toEqual(clients.map(() => String(round)));
    }
    for (const client of clients) client.close();
    server.close();
  });

  test('uses the options of the first call in each request, under either name of the module', async () => {
    const server = createServer(async (req, res) => {
      await getSession(req.url === '/strict' ? { cookie: { sameSite: 'strict' } } : undefined);
      ((await getSessionOfNext()) as Counted).count = 1;
      res.end();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const cookieAt = async (path: string) =>
      (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`)).headers.get('set-cookie');
    expect(await cookieAt('/strict')).toContain('SameSite=Strict');
    expect(await cookieAt('/')).toContain('SameSite=Lax');
    server.close();
  });

  test('says so when it is called outside a request', async () => {
    await expect(getSession()).rejects.toMatchObject({ code: 'LIMPET_NO_REQUEST' });
    await expect(getSession()).rejects.toBeInstanceOf(LimpetError);
  });
});
