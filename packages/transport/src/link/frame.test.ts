import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { encodeFrame, FrameReader, frameBytesMax } from './frame.ts';

function collector() {
  const messages: unknown[] = [];
  return { messages, reader: new FrameReader((message) => messages.push(message)) };
}

const head = (bytes: number) => {
  const buffer = Buffer.alloc(4);
  buffer.writeUInt32BE(bytes);
  return buffer;
};

test('keeps __proto__ as a property, and changes no prototype', () => {
  const { messages, reader } = collector();
  reader.feed(encodeFrame(JSON.parse('{"__proto__":{"polluted":true}}')));
  expect(Object.keys(Object(messages[0]))).toEqual(['__proto__']);
  expect(Object.getPrototypeOf(messages[0])).toBe(Object.prototype);
});

describe('frame', () => {
  test('delivers the same messages in order wherever the bytes are cut', async () => {
    const message = fc.oneof(fc.jsonValue(), fc.uint8Array(), fc.string({ unit: 'binary' }), fc.constant(undefined));
    await fc.assert(
      fc.property(fc.array(message), fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1 }), (sent, cuts) => {
        const stream = Buffer.concat(sent.map((each) => encodeFrame(each)));
        const { messages, reader } = collector();
        for (let at = 0, turn = 0; at < stream.length; turn++) {
          const size = cuts[turn % cuts.length] ?? 1;
          expect(reader.feed(stream.subarray(at, at + size))).toBeNull();
          at += size;
        }
        expect(messages).toEqual(sent);
        expect(reader.isInside).toBe(false);
      }),
    );
  });

  test('delivers 10,000 frames from one read', () => {
    const { messages, reader } = collector();
    const frames = Array.from({ length: 10_000 }, (_, n) => encodeFrame({ n }));
    expect(reader.feed(Buffer.concat(frames))).toBeNull();
    expect(messages).toHaveLength(10_000);
    expect(messages.at(-1)).toEqual({ n: 9999 });
  });

  test('copies a large frame once when it arrives byte by byte', () => {
    const { messages, reader } = collector();
    const frame = encodeFrame(new Uint8Array(5_000));
    const [copy, concat] = [vi.spyOn(Buffer.prototype, 'copy'), vi.spyOn(Buffer, 'concat')];
    for (let at = 0; at < frame.length; at++) reader.feed(frame.subarray(at, at + 1));
    const copied = copy.mock.results.reduce((sum, { value }) => sum + value, 0);
    const joins = concat.mock.calls.length;
    vi.restoreAllMocks();
    expect([messages.length, copied, joins]).toEqual([1, frame.length - 4, 0]);
  });

  test('keeps maps, sets, dates, big integers, typed arrays and Buffers', () => {
    const { messages, reader } = collector();
    const pool = Buffer.from('in a pool');
    const sent = {
      map: new Map<unknown, unknown>([
        ['a', new Map([[1, 2]])],
        [2, new Set(['x'])],
      ]),
      date: new Date(5),
      big: 2n ** 70n,
      bytes: new Uint8Array([1, 2, 3]).subarray(1),
      floats: new Float64Array([1.5, -0]),
      words: new Uint16Array([1, 65535]),
      view: new DataView(new Uint8Array([9, 8, 7]).buffer, 1),
      text: 'ü€\u{1f41a}\ud800',
      pool,
      nothing: undefined,
      empty: new Uint8Array(0),
    };
    reader.feed(encodeFrame(sent));
    const got = messages[0] as typeof sent;
    expect(got).toEqual(sent);
    expect(got.bytes).toBeInstanceOf(Uint8Array);
    expect(Buffer.isBuffer(got.bytes)).toBe(false);
    expect(Buffer.isBuffer(got.pool)).toBe(true);
    expect(got.floats).toBeInstanceOf(Float64Array);
    expect(got.view.getUint8(0)).toBe(8);
    expect(got.view.byteLength).toBe(2);
  });

  test('shares no memory between a message and the read buffer', () => {
    const { messages, reader } = collector();
    const sent = { a: new Uint8Array([1, 2, 3]), b: Buffer.from('abc'), c: new Uint32Array([7]) };
    const chunk = encodeFrame(sent);
    reader.feed(chunk);
    chunk.fill(0xff);
    const got = messages[0] as typeof sent;
    expect(got).toEqual(sent);
    for (const view of Object.values(got)) expect(view.buffer.byteLength).toBe(view.byteLength);
  });

  test('refuses a length above the limit before its bytes come', () => {
    const { messages, reader } = collector();
    expect(reader.feed(Buffer.concat([encodeFrame('before'), head(frameBytesMax + 1)]))?.code).toBe(
      'LIMPET_FRAME_TOO_LARGE',
    );
    expect(messages).toEqual(['before']);
    expect(reader.feed(encodeFrame('after'))?.code).toBe('LIMPET_FRAME_TOO_LARGE');
    expect(messages).toEqual(['before']);
    expect(() => encodeFrame(new Uint8Array(frameBytesMax))).toThrow(/a message of \d+ bytes/);
  });

  test('refuses an empty or invalid payload', () => {
    for (const payload of [Buffer.alloc(0), Buffer.from('GET / HTTP/1.1'), Buffer.from([0xff, 0x0f, 0x6f])]) {
      const { messages, reader } = collector();
      expect(reader.feed(Buffer.concat([head(payload.length), payload]))?.code).toBe('LIMPET_FRAME_BROKEN');
      expect(messages).toEqual([]);
    }
  });

  test('delivers nothing more of a read after it is stopped', () => {
    const messages: unknown[] = [];
    const reader: FrameReader = new FrameReader((message) => {
      messages.push(message);
      reader.stop();
    });
    expect(reader.feed(Buffer.concat([encodeFrame(1), encodeFrame(2)]))).toBeNull();
    expect(messages).toEqual([1]);
  });

  test('throws at the sender for a value that cannot be serialized', () => {
    expect(() => encodeFrame({ f: () => 1 })).toThrow('could not be cloned');
  });
});
