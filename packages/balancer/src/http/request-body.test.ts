import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { BodyBufferLimit, readBody, Upload } from './request-body.ts';

/** Sends a chunked body of which only the beginning is buffered. */
function send(stream: PassThrough, isWhole: boolean): Promise<string> {
  const source = { stream, isWhole, bytesRead: 0 };
  const ignore = (): void => {};
  const upload = new Upload(
    { kind: 'long', prefix: Buffer.from('begun'), source, length: null, bytesMax: 100 },
    ignore,
    ignore,
  );
  upload.admit();
  return text(upload);
}

describe('a request body', () => {
  test.each(['end', 'destroy'] as const)(
    'fails if the client leaves in the middle, and its stream gets %s()',
    async (leave) => {
      const stream = new PassThrough();
      const sent = send(stream, false);
      await setImmediate();
      stream[leave]();
      await expect(sent).rejects.toThrow('the client ended its request early');
    },
  );

  test('is not awaited from a client that has left already', async () => {
    const stream = new PassThrough();
    await once(stream.destroy(), 'close');
    await expect(send(stream, false)).rejects.toThrow('the client ended its request early');
    const source = { stream, isWhole: false, bytesRead: 0 };
    expect(await readBody(source, { kind: 'length', bytes: 5 }, 0, new BodyBufferLimit(100))).toEqual({
      kind: 'broken',
    });
  });

  test('is sent again after an earlier attempt has read it to its end', async () => {
    const stream = new PassThrough();
    await once(stream.end().resume(), 'close');
    expect(await send(stream, true)).toBe('begun');
  });
});
