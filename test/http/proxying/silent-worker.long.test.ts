import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { request } from '../rig/duties.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';

/** The HTTP client counts its timeouts in steps of half a second, and rounds them up to a whole one. */
const slackMs = 2_000;
/** As the rig sets it. */
const answerTimeMs = 300_000;

let rig: Rig;
beforeAll(async () => {
  // Before the first request of this process, so that the HTTP client counts by this clock.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  rig = await Rig.start();
});
afterAll(async () => {
  vi.useRealTimers();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

test.each([
  ['a short body', 3],
  ['a body too long to be kept', 100_000],
])('waits for a worker that is silent after a POST with %s, and then gives 504 without a retry', async (_, length) => {
  rig.upstream.forget();
  rig.upstream.script = () => {};
  const client = rig.client();
  client.send(request('/silent', [`Content-Length: ${length}`], 'POST', 'x'.repeat(length)));
  await until(() => rig.upstream.bytes.includes('POST /silent'));
  const [connection] = rig.upstream.connections.filter(({ bytes }) => bytes.includes('POST /silent'));
  vi.advanceTimersByTime(answerTimeMs - slackMs);
  await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
  expect(client.text).toBe('');
  vi.advanceTimersByTime(2 * slackMs);
  const [response] = await client.finals(1);
  expect(response?.status).toBe(504);
  expect(response?.body).toContain('LIMPET_NO_ANSWER');
  await until(() => connection?.isClosed === true);
  expect(rig.upstream.bytes.match(/POST \/silent/g)).toHaveLength(1);
  rig.upstream.script = respondWithTarget;
  expect((await rig.ask(request('/after'))).response?.body).toBe('GET /after');
});
