import { clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { detectChunkJoining } from '../../../packages/balancer/src/http1/chunk-extensions.ts';
import { refusal, request, statusOf } from '../rig/duties.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const start = async (chunkExtensionBytes: number): Promise<void> => {
  rig = await Rig.start({ welcome: { clientLimits: { ...clientLimitsDefault, chunkExtensionBytes } } });
};

const paddedSize = (bytes: number): string => bytes.toString(16).padStart(16, '0');
const extendedBy = (bytes: number): string => `${paddedSize(1)};${'a'.repeat(bytes - 1)}\r\nx\r\n`;

test.each([
  ['held here', 1, 1],
  ['whose beginning a worker has', 10, 10_000],
])('drops chunk extensions up to the limit, and gives 413 for one byte more, in a body %s', async (_, plain, bytes) => {
  await start(100);
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, String(got.body.length)));
  const chunk = `${paddedSize(bytes)}\r\n${'x'.repeat(bytes)}\r\n`;
  // Where Node joins chunks, each byte of them may have been one of its own: what that leaves open is filled first.
  const open = (await detectChunkJoining()) ? 20 * (bytes - 1) * plain : 0;
  const filler = extendedBy(16_000).repeat(open / 16_000) + (open === 0 ? '' : extendedBy(open % 16_000));
  const fillers = Math.ceil(open / 16_000);
  /** Each piece once the one before is read here: the balancer asks for more of one client while it answers another. */
  const upload = async (...pieces: readonly string[]): Promise<RawClient> => {
    const client = rig.client();
    client.methods.push('POST');
    client.send(request('/', ['Transfer-Encoding: chunked'], 'POST'));
    for (const piece of [...Array<string>(plain).fill(chunk), filler, ...pieces]) {
      await until(() => client.socket.writableLength === 0);
      for (let time = 0; time < 5; time++) await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
      client.send(piece);
    }
    await client.finals(1);
    return client;
  };
  const most = await upload(extendedBy(60), extendedBy(40), '0\r\n\r\n');
  expect(most.responses.finals.map(({ status, body }) => [status, body])).toEqual([
    [200, String(plain * bytes + fillers + 2)],
  ]);
  const whole = rig.upstream.requests.length;
  const more = await upload(extendedBy(60), extendedBy(41), '0\r\n\r\n');
  await more.closed();
  expect(more.responses.finals.map(({ status }) => status)).toEqual([413]);
  await until(() => rig.upstream.connections.every((one) => one.isClosed || !one.isMidway));
  expect(rig.upstream.requests).toHaveLength(whole);
});

test('finds no extensions in 20,000 chunks of one byte, despite padded sizes and wherever packets end', async () => {
  // A size whose content has not come counts until it has: it cannot be told from an extension.
  await start(20);
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, String(got.body.length)));
  const text = request(
    '/',
    ['Transfer-Encoding: chunked'],
    'POST',
    `${`1\r\nx\r\n${paddedSize(1)}\r\ny\r\n`.repeat(10_000)}0\r\n\r\n`,
  );
  const client = rig.client();
  client.methods.push('POST', 'GET');
  // A prime: chunks are cut at every place of theirs.
  await client.sendPieces(
    Array.from({ length: Math.ceil(text.length / 6_007) }, (_, at) => text.slice(at * 6_007, (at + 1) * 6_007)),
  );
  client.send(request('/behind'));
  expect((await client.finals(2)).map(({ status }) => status)).toEqual([200, 200]);
});

test('drops 16 KiB of extensions in one chunk, and gives 413 for one byte more', async () => {
  await start(0);
  const extended = (...bytes: readonly number[]) =>
    request(
      '/',
      ['Transfer-Encoding: chunked'],
      'POST',
      `${bytes.map((one) => `1;${'a'.repeat(one)}\r\nx\r\n`).join('')}0\r\n\r\n`,
    );
  expect(await statusOf(rig, extended(16_384))).toBe(200);
  expect(await statusOf(rig, extended(16_384, 16_384))).toBe(200);
  expect((await refusal(rig, extended(16_385))).status).toBe(413);
  expect((await refusal(rig, extended(1, 16_385))).status).toBe(413);
});
