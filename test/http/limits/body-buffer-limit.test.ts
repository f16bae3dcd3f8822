import { expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';

test('buffers request bodies up to the limit, and gives 408 to the oldest at one byte more', async () => {
  const rig = await Rig.start({ bounds: { bodyBufferLimit: 10_000 } });
  const begin = async (length: number, sent: number): Promise<RawClient> => {
    const client = rig.client();
    client.methods.push('POST');
    client.send(request('/', [`Content-Length: ${length}`, 'Expect: 100-continue', 'Idempotency-Key: a'], 'POST'));
    await until(() => client.text.includes('100 Continue'));
    client.send('x'.repeat(sent));
    return client;
  };
  const [first, second] = [await begin(6_000, 5_999), await begin(5_000, 4_000)];
  // Served whole beside them, it has filled the room, and left it again.
  expect((await rig.ask(request('/', ['Content-Length: 1'], 'POST', 'x'))).response?.status).toBe(200);
  const third = await begin(100, 2);
  expect((await first.finals(1))[0]?.status).toBe(408);
  // The balancer would wait for the rest of a body that it has invited.
  first.send('x');
  await first.closed();
  expect(rig.upstream.requests).toHaveLength(1);
  for (const [client, rest] of [
    [second, 1_000],
    [third, 98],
  ] as const) {
    client.send('x'.repeat(rest));
    expect((await client.finals(1))[0]?.status).toBe(200);
  }
  expect(rig.failures).toEqual([]);
  await rig.close();
});
