import { once } from 'node:events';
import { type ClientHttp2Session, constants } from 'node:http2';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { answering } from '../rig/duties.ts';
import { FrameClient, get, headers } from '../rig/http2-frames.ts';
import { connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import type { Rig } from '../rig/rig.ts';
import { valuesOf } from '../rig/strict-reader.ts';

/** Header fields that HTTP/1.1 carries, and for which Node's HTTP/2 has stricter rules. */

let rig: Rig;
let session: ClientHttp2Session;
beforeAll(async () => {
  rig = await startHttp2Rig();
  session = connectHttp2(rig.port);
});
afterAll(async () => {
  session.destroy();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** The values that the client gets of a field which the app sends with these values. */
async function relayed(name: string, values: readonly string[]): Promise<readonly string[]> {
  answering(
    rig,
    values.map((value) => `${name}: ${value}`),
  );
  const [, , list] = (await once(session.request({ ':path': '/' }).resume(), 'response')) as [never, never, string[]];
  return list.filter((_, at) => at % 2 === 1 && list[at - 1] === name.toLowerCase());
}

describe('a field that a response repeats', () => {
  test.each([
    ['Location', ['/new', '/new'], ['/new']],
    ['Location', ['/1', '/2'], ['/1']],
    ['ETag', ['"a"', '"a"'], ['"a"']],
    ['Retry-After', ['5', '5'], ['5']],
    ['Expires', ['Thu, 01 Jan 1970 00:00:00 GMT', '0'], ['Thu, 01 Jan 1970 00:00:00 GMT']],
    ['Content-Type', ['text/html', 'text/html'], ['text/html']],
    ['Content-Type', ['text/html; charset=utf-8', 'text/html'], ['text/html; charset=utf-8, text/html']],
    ['Link', ['</a>', '</b>'], ['</a>, </b>']],
    ['Content-Language', ['de', 'en'], ['de, en']],
    ['Strict-Transport-Security', ['max-age=9', 'max-age=9'], ['max-age=9']],
    ['Content-Disposition', ['inline', 'inline', 'inline'], ['inline']],
  ])('keeps its meaning: %s with %j', async (name, values, expected) => {
    expect(await relayed(name, values)).toEqual(expected);
  });

  test('is sent, whichever field that Node knows it is', async () => {
    const ofConnection = /^(?::|connection|content-length|te$|trailer|transfer-|upgrade$|keep-|proxy-|http2-|expect$)/;
    const names = Object.entries(constants).flatMap(([key, name]) =>
      key.startsWith('HTTP2_HEADER_') ? [`${name}`] : [],
    );
    for (const name of names.filter((one) => !ofConnection.test(one)))
      expect((await relayed(name, ['1', '1'])).join(), name).toMatch(/^1(?:, ?1)?$/);
  });
});

test("trims a request's field that ends in a space", async () => {
  rig.upstream.script = respondWithTarget;
  const client = await FrameClient.open(rig.port);
  const sent = [
    ['authorization', 'Bearer abc '],
    ['cookie', 'a=1; b=2; '],
  ] as const;
  client.send(headers(1, get('/', sent)));
  expect(await client.end(1)).toBe('answered');
  client.socket.destroy();
  const fields = rig.upstream.requests.at(-1)?.fields ?? [];
  expect(sent.map(([name]) => valuesOf(fields, name))).toEqual([['Bearer abc'], ['a=1; b=2;']]);
});
