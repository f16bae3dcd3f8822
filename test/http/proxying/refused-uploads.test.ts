import { expect, onTestFinished, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { Rig, until } from '../rig/rig.ts';

const cases = (['fast', 'careful'] as const).flatMap((lane) =>
  ['Content-Length: 0\r\n\r\n', 'Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n'].map((rest) => [lane, rest] as const),
);

test.each(cases)(
  'the %s lane reads all of an invited upload that an upstream has refused with %j',
  async (lane, rest) => {
    const rig = await Rig.startPool({ lane });
    onTestFinished(() => rig.close());
    rig.upstream.onBytes = (connection) =>
      connection.pieces.length === 1 && connection.send(`HTTP/1.1 401 Who\r\n${rest}`);
    const [client, bytes, firstBytes] = [rig.client(), 30_000_000, 70_000];
    client.send(request('/photo', ['Expect: 100-continue', `Content-Length: ${bytes}`], 'PUT'));
    await until(() => client.text.includes(' 100 '));
    client.send('x'.repeat(firstBytes));
    await until(() => client.text.includes(' 401 '));
    // More than the kernel buffers.
    expect(await new Promise((resolve) => client.socket.write(Buffer.alloc(bytes - firstBytes), resolve))).toBeFalsy();
  },
);
