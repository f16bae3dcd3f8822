import { afterEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';

/** Bodies that take their time: what has come of them is with the app, whatever the rest does. */

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const framings = {
  length: { line: 'Content-Length: 9', piece: (text: string) => text, end: '' },
  chunks: { line: 'Transfer-Encoding: chunked', piece: (text: string) => `3\r\n${text}\r\n`, end: '0\r\n\r\n' },
};

test.each([
  ['fast', 'length'],
  ['careful', 'length'],
  ['fast', 'chunks'],
  ['pool', 'length'],
  ['pool', 'chunks'],
] as const)('forwards each piece of a live body before the next is sent (%s, framed by %s)', async (way, by) => {
  rig = way === 'pool' ? await Rig.startPool() : await Rig.start({ welcome: { lane: way } });
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, got.body));
  const { line, piece, end } = framings[by];
  const client = rig.client();
  client.send(request('/live', [line], 'POST'));
  for (const text of ['one', 'two', 'six']) {
    client.send(piece(text));
    await until(() => rig.upstream.bytes.includes(text));
  }
  client.send(end);
  expect((await client.finals(1))[0]?.body).toBe('onetwosix');
});

test('retries a PUT from its first byte if its connection breaks while the body still arrives', async () => {
  rig = await Rig.startPool();
  const client = rig.client();
  client.send(request('/live', ['Content-Length: 9'], 'PUT', 'one'));
  await until(() => rig.upstream.bytes.includes('one'));
  client.send('two');
  await until(() => rig.upstream.bytes.includes('two'));
  rig.upstream.open[0]?.socket.destroy();
  await until(
    () => rig.upstream.connections.length === 2 && rig.upstream.connections[1]?.bytes.endsWith('onetwo') === true,
  );
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, got.body));
  client.send('six');
  expect((await client.finals(1))[0]?.body).toBe('onetwosix');
});
