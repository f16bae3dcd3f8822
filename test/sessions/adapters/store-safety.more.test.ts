import { execFileSync } from 'node:child_process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { drawRequest, type Response, serveApp, stopWorkers, type Worker } from '../../support/single-worker/worker.ts';
import { spanOf } from '../../support/wait-until.ts';

afterEach(stopWorkers);

/** The cookie of an answer, and what the balancer would find in it. */
function given(response: Response): { readonly cookie: string; readonly session: string } {
  const cookie = String(response.headers['set-cookie']).split(';')[0] ?? '';
  return { cookie, session: /^JSESSIONID=s%3A([\w-]{40})\./.exec(cookie)?.[1] ?? '' };
}

/** Only Linux can change the limits of a running process. */
const limitFiles = ({ child }: Worker, bytes: string) =>
  execFileSync('prlimit', [`--pid=${child.pid}`, `--fsize=${bytes}:`]);

test.runIf(process.platform === 'linux')(
  'neither sends nor keeps anything of a change that the log refuses',
  async () => {
    const worker = await serveApp('saving.mjs');
    const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
    const ask = (method: string, path: string) =>
      worker.ask(path, { method, headers: { cookie }, internal: { session } });
    limitFiles(worker, '1');
    for (const path of ['/small', '/large', '/logout']) {
      const { status, body, headers } = await ask('POST', path);
      expect([path, status, body, headers['set-cookie']]).toEqual([path, 503, '', undefined]);
      expect([path, headers['limpet-verdict']]).toEqual([path, 'unwritable']);
      expect((await ask('GET', '/small')).body).toBe('{"count":1}');
    }
    limitFiles(worker, 'unlimited');
    expect((await ask('POST', '/small')).body).toBe('{"count":2}');
  },
);

test.runIf(process.platform === 'linux')(
  'serves reads that prolong a cookie while the log is full, and refuses another maxAge',
  async () => {
    const worker = await serveApp('saving.mjs');
    const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
    const ask = async (path: string, method = 'GET') => {
      const { status, body } = await worker.ask(path, { method, headers: { cookie }, internal: { session } });
      return `${status} ${body}`;
    };
    await ask('/remember?ms=3600000');
    limitFiles(worker, '1');
    // An expiry that has moved by less is not written.
    await spanOf(5_100);
    const read = '200 {"count":1}';
    expect(await Promise.all(Array.from({ length: 8 }, () => ask('/small')))).toEqual(Array(8).fill(read));
    expect(await ask('/pieces')).toBe('200 count 1');
    expect([await ask('/remember?ms=7200000'), await ask('/small', 'POST')]).toEqual(['503 ', '503 ']);
    expect(await ask('/small')).toBe(read);
    limitFiles(worker, 'unlimited');
    expect(await ask('/small', 'POST')).toBe('200 {"count":2}');
  },
);

test('runs a repeated request once, and returns its first response while that is stored', async () => {
  const worker = await serveApp('saving.mjs');
  const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
  expect(session).toHaveLength(40);
  const request = drawRequest();
  const ask = (internal: object) =>
    worker.ask('/small', { method: 'POST', headers: { cookie }, internal: { session, request, ...internal } });
  expect((await ask({})).body).toBe('{"count":2}');
  const again = await ask({ attempt: '2', prior: 'nothing' });
  if (again.status === 200) expect(again.body).toBe('{"count":2}');
  else expect(again).toMatchObject({ status: 502, headers: { 'limpet-verdict': 'executed' } });
  const now = await worker.ask('/small', { headers: { cookie }, internal: { session } });
  expect(now.body).toBe('{"count":2}');
});

test('names the cookie that the balancer reads if a session is in another one', async () => {
  const worker = await serveApp('saving.mjs');
  const { cookie } = given(await worker.ask('/small', { method: 'POST' }));
  // The balancer names no session: it has found none.
  for (const count of [2, 3]) {
    expect((await worker.ask('/small', { method: 'POST', headers: { cookie } })).body).toBe(`{"count":${count}}`);
  }
  expect(worker.output().split('the balancer reads JSESSIONID').length - 1).toBe(1);
});

test('ends a session before the response if destroy has no callback', async () => {
  const worker = await serveApp('saving.mjs');
  const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
  expect((await worker.ask('/logout', { method: 'POST', headers: { cookie }, internal: { session } })).body).toBe(
    'bye',
  );
  const after = await worker.ask('/small', { headers: { cookie }, internal: { session } });
  expect(after.body).toBe('{"count":0}');
});

test('keeps every increment of requests that arrive in one turn of the event loop', async () => {
  const worker = await serveApp('saving.mjs');
  const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
  const askAll = (method: string) =>
    Promise.all(
      Array.from({ length: 8 }, () => worker.ask('/small', { method, headers: { cookie }, internal: { session } })),
    );
  // Opens the connections, because Node accepts one in each turn.
  await askAll('GET');
  worker.child.kill('SIGSTOP');
  const responses = askAll('POST');
  await nextTurn();
  worker.child.kill('SIGCONT');
  const counts = (await responses).map(({ body }) => JSON.parse(body).count);
  expect(counts.sort()).toEqual([2, 3, 4, 5, 6, 7, 8, 9]);
});

test('keeps a change if the app reloads the session right after its response', async () => {
  const worker = await serveApp('saving.mjs');
  const { cookie, session } = given(await worker.ask('/small', { method: 'POST' }));
  const ask = (method: string, path: string) =>
    worker.ask(path, { method, headers: { cookie }, internal: { session } });
  expect((await ask('POST', '/reload')).body).toBe('{"count":2}');
  expect((await ask('GET', '/small')).body).toBe('{"count":2}');
});
