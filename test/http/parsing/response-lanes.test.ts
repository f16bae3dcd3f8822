import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { idOf } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';

let rigs: readonly Rig[] = [];
beforeAll(async () => {
  rigs = await Promise.all([Rig.start({ welcome: { lane: 'fast' } }), Rig.start({ welcome: { lane: 'careful' } })]);
});
afterAll(() => Promise.all(rigs.map((rig) => rig.close())));

const line = fc
  .tuple(
    fc.constantFrom('Content-Disposition', 'content-type', 'Set-Cookie', 'Location', 'Cookie', 'Trailer', 'X-Own'),
    fc.string({ unit: fc.constantFrom(...'a;="\t ,\x80\xa0\xc3\xbc\xe0\xff'), maxLength: 8 }),
  )
  .map(([name, value]) => `${name}: ${value}`);

const responses = fc.record({
  method: fc.constantFrom('GET', 'POST', 'HEAD'),
  status: fc.constantFrom('200 OK', '200 ', '201 Fine', '204 No Content', '304 Not Modified', '401 No', '500 \xc3\xbc'),
  before: fc.array(line, { maxLength: 3 }),
  after: fc.array(line, { maxLength: 3 }),
  /** A short body with a length is buffered; the head of the others is sent first. */
  body: fc.constantFrom('empty', 'short', 'long', 'chunked'),
});
type Drawn = typeof responses extends fc.Arbitrary<infer Value> ? Value : never;

/** The bytes that the client gets. */
async function relay(rig: Rig, { method, status, before, after, body }: Drawn): Promise<string> {
  const content = 'x'.repeat({ empty: 0, short: 2, long: 70_000, chunked: 2 }[body]);
  const framing = body === 'chunked' ? 'Transfer-Encoding: chunked' : `Content-Length: ${content.length}`;
  const hasBody = method !== 'HEAD' && !/^[23]04/.test(status);
  const client = rig.client();
  rig.upstream.script = async (request, connection) => {
    const lines = [`HTTP/1.1 ${status}`, `limpet-request: ${idOf(request)}`, 'Date: x', ...before, framing, ...after];
    connection.send(`${lines.join('\r\n')}\r\n\r\n`);
    if (!hasBody) return;
    if (body === 'long' || body === 'chunked') await until(() => client.text !== '' || client.isClosed);
    connection.send(body === 'chunked' ? `2\r\n${content}\r\n0\r\n\r\n` : content);
  };
  client.send(`${method} / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`);
  await client.closed();
  rig.upstream.forget();
  return client.text.replace(/x{1000,}/, (run) => `${run.length} x`);
}

test('both lanes give the client the same bytes for a response, and keep those of its headers', async () => {
  const agree = fc.property(responses, async (drawn) => {
    const [fast = '', careful] = await Promise.all(rigs.map((rig) => relay(rig, drawn)));
    expect(careful).toBe(fast);
    for (const sent of [...drawn.before, ...drawn.after].filter((one) => !one.startsWith('Trailer')))
      expect(fast).toContain(`\r\n${sent.replace(/: [ \t]*(.*?)[ \t]*$/s, ': $1')}\r\n`);
  });
  await fc.assert(agree, { numRuns: 300, seed: 1 });
  expect(rigs.flatMap(({ failures }) => failures)).toEqual([]);
});
