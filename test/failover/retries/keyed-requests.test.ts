import { Agent, request as httpRequest } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { drawRequest, type Response, serveApp, stopWorkers, type Worker } from '../../support/single-worker/worker.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** One worker with its app behind admission, asked over its own socket as a balancer asks it. */
let worker: Worker;
let session: string;
beforeAll(async () => {
  worker = await serveApp('keyed.mjs', { welcome: { replayable: ['POST /count'] } });
});
afterAll(stopWorkers);
beforeEach(async () => {
  session = idIn(await send('/count', null, { session: null }));
});

/** The digests a balancer would make: anything of 22 characters. */
const keyed = (key: string, print = 'p'): string => `${key.padEnd(22, '-')}.${print.padEnd(22, '-')}`;

const idIn = (response: Response): string =>
  /JSESSIONID=([^;]+)/.exec([response.headers['set-cookie']].flat().join('\n'))?.[1] ?? '';

interface Sending {
  /** Null: none. */
  readonly session?: string | null;
  readonly internal?: { readonly [name: string]: string };
}

/** A POST under this key (`key.print`), on a connection of its own: several may run at once. */
function send(path: string, key: string | null, sending: Sending = {}): Promise<Response> {
  const id = sending.session === undefined ? session : sending.session;
  const internal = { ...(key && { key }), ...(id && { session: id }), ...sending.internal };
  return worker.ask(path, { method: 'POST', body: 'x', internal, agent: new Agent({ maxSockets: 1 }) });
}

const tell = ({ status, headers }: Response): string => `${status} ${headers['limpet-verdict'] ?? 'app'}`;
const runs = async (): Promise<number> => Number((await worker.ask('/runs')).body);

/** Lets the slow handler of this session go on; false while it does not wait yet. */
const letGo = () => waitUntil(async () => (await worker.ask('/go')).body === 'true', { what: 'the waiting handler' });

describe('a request with an Idempotency-Key', () => {
  test('gets the same status, head and body when it is repeated, without running', async () => {
    const first = await send('/count', keyed('a'));
    const before = await runs();
    for (let again = 0; again < 3; again += 1) {
      const repeated = await send('/count', keyed('a'));
      // Whether the worker is busy is no part of the stored response.
      const { 'limpet-request': own, 'limpet-busy': _isBusy, connection, ...head } = repeated.headers;
      const { 'limpet-request': firstOwn, connection: _, 'limpet-busy': _wasBusy, ...firstHead } = first.headers;
      expect([repeated.status, head, repeated.body]).toEqual([201, firstHead, first.body]);
      expect(own).not.toBe(firstOwn);
      // The worker ends the connection: the balancer must not send another request into that.
      expect(connection).toMatch(/^close/);
    }
    expect(await runs()).toBe(before);
    expect((await send('/count', keyed('b'))).body).toMatch(/count 3$/);
  });

  test('gets 422 and does not run if the key was used for another request', async () => {
    await send('/count', keyed('a'));
    const before = await runs();
    expect(tell(await send('/count', keyed('a', 'other')))).toBe('422 reused');
    expect(await runs()).toBe(before);
  });

  test('runs if the key was used only in another session', async () => {
    const first = await send('/count', keyed('a'));
    const other = idIn(await send('/count', null, { session: null }));
    expect((await send('/count', keyed('a'), { session: other })).body).not.toBe(first.body);
  });

  test.each(['/plain', '/untouched'])(
    'gets its stored response although the handler uses no session: %s',
    async (path) => {
      const first = await send(path, keyed('a'));
      const before = await runs();
      expect((await send(path, keyed('a'))).body).toBe(first.body);
      expect(await runs()).toBe(before);
    },
  );

  test.each(['/large', '/stream'])(
    'gets `executed`, and does not run again, if its response was not stored: %s',
    async (path) => {
      expect((await send(path, keyed('a'))).status).toBe(200);
      const before = await runs();
      expect(tell(await send(path, keyed('a')))).toBe('502 executed');
      expect(await runs()).toBe(before);
    },
  );

  test.each(['/login', '/renew'])('finds its response under the old id and the new one: %s', async (path) => {
    const first = await send(path, keyed('a'));
    const next = idIn(first);
    expect(next).not.toBe('');
    const before = await runs();
    for (const id of [session, next]) {
      const repeated = await send(path, keyed('a'), { session: id });
      expect([repeated.status, repeated.body, idIn(repeated)]).toEqual([200, first.body, next]);
    }
    expect(await runs()).toBe(before);
  });

  test.each(['/login', '/logout'])(
    'does not try the client’s next session if it has ended its own: %s',
    async (path) => {
      const first = await send(path, keyed('a'));
      const before = await runs();
      const repeated = await send(path, keyed('a'), { internal: { others: '1' } });
      expect(tell(repeated)).toBe(path === '/login' ? `${first.status} app` : '502 executed');
      expect(tell(await send(path, keyed('b'), { internal: { others: '1' } }))).toBe('421 ended');
      expect(await runs()).toBe(before);
    },
  );

  test('finds a response from before the id changed under the new id', async () => {
    const first = await send('/count', keyed('a'));
    const next = idIn(await send('/renew', null));
    expect((await send('/count', keyed('a'), { session: next })).body).toBe(first.body);
  });

  test('gets `executed` when it is repeated after it has ended its session', async () => {
    expect((await send('/logout', keyed('a'))).status).toBe(200);
    expect(tell(await send('/logout', keyed('a')))).toBe('502 executed');
  });

  test('runs again if it has no session', async () => {
    const before = await runs();
    for (let again = 1; again <= 2; again += 1) {
      expect((await send('/plain', keyed('a'), { session: null })).body).toBe(`run ${before + again}`);
    }
  });
});

describe('a request with an Idempotency-Key that the app refuses', () => {
  test.each(['/plain', '/untouched', '/stream', '/rewrite', '/save'])(
    'reaches the app again, also corrected, and is stored once it succeeds: %s',
    async (path) => {
      const before = await runs();
      expect(tell(await send(`${path}?status=503`, keyed('a')))).toBe('503 app');
      expect(tell(await send(`${path}?status=400`, keyed('a')))).toBe('400 app');
      expect(tell(await send(path, keyed('a', 'corrected')))).toBe('200 app');
      await send(path, keyed('a', 'corrected'));
      expect(await runs()).toBe(before + 3);
    },
  );

  test.each(['/change', '/change-and-save'])(
    'gets its stored refusal if it has changed the session: %s',
    async (path) => {
      const first = await send(`${path}?status=500`, keyed('a'));
      const repeated = await send(path, keyed('a'));
      expect([repeated.status, repeated.body]).toEqual([500, first.body]);
    },
  );
});

describe('a repetition while the first request runs', () => {
  test('gets 409, and the response afterwards', async () => {
    const first = send('/slow', keyed('a'));
    await waitUntil(async () => tell(await send('/slow?second', keyed('a', 'other'))) === '422 reused');
    expect(tell(await send('/slow', keyed('a')))).toBe('409 running');
    await letGo();
    const { body } = await first;
    expect((await send('/slow', keyed('a'))).body).toBe(body);
  });

  test('gets 409 until the handler of a disconnected client is done, and then `executed`', async () => {
    const before = await runs();
    const sent = httpRequest({
      socketPath: join(worker.sockets, 'n1.1.http'),
      path: '/slow',
      method: 'POST',
      headers: {
        'limpet-request': drawRequest(),
        'limpet-view': '1.1',
        'limpet-key': keyed('a'),
        'limpet-session': session,
      },
    });
    sent.on('error', () => {});
    sent.end();
    await waitUntil(async () => (await runs()) > before);
    sent.destroy();
    // The worker may hear of it now or later.
    for (let again = 0; again < 5; again += 1) expect(tell(await send('/slow', keyed('a')))).toBe('409 running');
    await letGo();
    await waitUntil(async () => tell(await send('/slow', keyed('a'))) === '502 executed');
    expect(await runs()).toBe(before + 1);
  });
});

describe('a request that an earlier attempt may have run', () => {
  const retried = { attempt: '2', prior: 'nothing' };

  test('runs on a declared route, and otherwise gets `unknown`, also with a key', async () => {
    expect(tell(await send('/untouched', keyed('a'), { internal: retried }))).toBe('502 unknown');
    expect(tell(await send('/count', null, { internal: retried }))).toBe('201 app');
    expect(tell(await send('/untouched', null, { internal: retried }))).toBe('502 unknown');
    expect(tell(await send('/count', null, { internal: retried, session: null }))).toBe('201 app');
    expect(tell(await send('/plain', keyed('a'), { internal: retried, session: null }))).toBe('502 unknown');
    expect(tell(await send('/plain', null, { internal: retried, session: null }))).toBe('502 unknown');
  });

  test('gets the response of its key, whatever its request id', async () => {
    const first = await send('/count', keyed('a'));
    expect((await send('/count', keyed('a'), { internal: retried })).body).toBe(first.body);
  });
});
