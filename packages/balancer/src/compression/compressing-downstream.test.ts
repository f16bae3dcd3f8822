import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { brotliDecompressSync, constants, gunzipSync } from 'node:zlib';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Downstream, DownstreamListener } from '../http/downstream.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { RequestHead } from '../http/request-head.ts';
import { readResponseHead } from '../http/response-head.ts';
import { CompressingDownstream } from './compressing-downstream.ts';

/** A client that keeps what it gets. */
class RecordingClient implements Downstream {
  listener: DownstreamListener | null = null;
  status = 0;
  sinceMs = 0;
  bytes = 0;
  isGone = false;
  hasRoom = true;
  lines = HeaderLines.ofList([]);
  readonly pieces: Buffer[] = [];
  readonly ends: string[] = [];

  interim(): void {}
  flush(): void {}

  head(status: number, _: string, lines: readonly string[]): void {
    expect(this.status).toBe(0);
    this.status = status;
    this.lines = HeaderLines.ofList(lines);
  }

  write(chunk: Buffer): boolean {
    expect(this.ends).toEqual([]);
    this.pieces.push(chunk);
    this.bytes += chunk.length;
    return this.hasRoom;
  }

  end(): void {
    this.ends.push('end');
  }

  cut(): void {
    this.ends.push('cut');
  }

  /** Without `isPart`, it throws unless the coding is complete. */
  decode(isPart = false): Buffer {
    const [coding, received] = [this.lines.first('content-encoding'), Buffer.concat(this.pieces)];
    if (coding === 'gzip') return gunzipSync(received, isPart ? { finishFlush: constants.Z_SYNC_FLUSH } : {});
    return coding === 'br' ? brotliDecompressSync(received) : received;
  }
}

function relay(accepted: string, length: number | null = null): [CompressingDownstream, RecordingClient] {
  const client = new RecordingClient();
  const request = { method: 'GET', lines: HeaderLines.ofList(['Accept-Encoding', accepted]) } as RequestHead;
  const down = new CompressingDownstream(client, request);
  const framing = length === null ? ['Transfer-Encoding', 'chunked'] : ['Content-Length', String(length)];
  down.relay(readResponseHead('GET', 200, 'OK', ['Content-Type', 'text/html', ...framing]));
  return [down, client];
}

/** A full batch is sent in the turn after the one that has brought it. */
const settle = (): Promise<void> => turn().then(() => turn());

const text = readFileSync(new URL('../../DESIGN.md', import.meta.url));
const sizes = fc.oneof(fc.nat(20), fc.nat(3_000), fc.integer({ min: 8_000, max: 8_400 }), fc.nat(70_000));
/** Text that repeats earlier pieces, one byte many times, and bytes that do not shrink. */
const pieces = fc.oneof(
  fc.tuple(sizes, fc.nat(2_000)).map(([size, from]) => Buffer.alloc(size, text.subarray(from))),
  fc.tuple(sizes, fc.nat(255)).map(([size, byte]) => Buffer.alloc(size, byte)),
  fc.uint8Array({ maxLength: 2_000, size: 'max' }).map((bytes) => Buffer.from(bytes)),
);
const turns = fc.array(fc.array(pieces, { maxLength: 4 }), { minLength: 1, maxLength: 6 });
const codings = fc.constantFrom('gzip, br', 'gzip', 'br', 'identity');

test('every body, in any pieces, decodes to the same bytes, and to all that is written so far', async () => {
  const seen = new Set<string>();
  const property = fc.asyncProperty(turns, codings, fc.boolean(), async (batches, accepted, hasLength) => {
    const body = Buffer.concat(batches.flat());
    const [down, client] = relay(accepted, hasLength ? body.length : null);
    for (const [at, batch] of batches.entries()) {
      for (const piece of batch) down.write(piece);
      if (at === batches.length - 1) break;
      await settle();
      expect(client.status).toBe(200);
      expect(client.decode(true).equals(Buffer.concat(batches.slice(0, at + 1).flat()))).toBe(true);
    }
    down.end();
    await settle();
    const [coding, length] = [client.lines.first('content-encoding'), client.lines.first('content-length')];
    expect(client.decode().equals(body)).toBe(true);
    expect(client.ends).toEqual(['end']);
    expect([undefined, ...accepted.split(', ')]).toContain(coding);
    expect([undefined, String(client.bytes)]).toContain(length);
    if (coding !== undefined) seen.add(`${coding} ${length === undefined ? 'stream' : 'whole'}`);
  });
  await fc.assert(property, { numRuns: 300 });
  expect([...seen].sort()).toEqual(['br whole', 'gzip stream', 'gzip whole']);
});

test('a body that is cut anywhere arrives that far, and its coding stays incomplete', async () => {
  const property = fc.asyncProperty(turns, async (batches) => {
    const [down, client] = relay('gzip, br');
    for (const [at, batch] of batches.entries()) {
      if (at > 0) await turn();
      for (const piece of batch) down.write(piece);
    }
    down.cut();
    await settle();
    expect(client.ends).toEqual(['cut']);
    expect(client.lines.has('content-length')).toBe(false);
    expect(client.decode(true).equals(Buffer.concat(batches.flat()))).toBe(true);
    if (client.bytes > 0) expect(() => client.decode()).toThrow('unexpected end of file');
  });
  await fc.assert(property);
});

test('a last piece without any memory leaves the checksum as it is', async () => {
  const [down, client] = relay('gzip');
  down.write(text);
  await turn();
  down.write(Buffer.from(new ArrayBuffer(0)));
  down.end();
  expect(client.decode().equals(text)).toBe(true);
});

test('lines of JSON that come one at a time shrink to less than half', async () => {
  const [down, client] = relay('gzip');
  const lineOf = (id: number) =>
    `${JSON.stringify({ id, model: 'large', role: 'assistant', content: `word ${id}`, done: false })}\n`;
  const lines = Array.from({ length: 100 }, (_, id) => lineOf(id));
  for (const line of lines) {
    down.write(Buffer.from(line));
    await turn();
  }
  expect(client.bytes).toBeLessThan(lines.join('').length / 2);
});

function countDrains(down: Downstream): { count: number } {
  const drains = { count: 0 };
  down.listener = { clientLeft: () => {}, drained: () => void drains.count++ };
  return drains;
}

test('a fast upstream is paused after a full batch, until that is sent', async () => {
  const [down, client] = relay('gzip');
  const drains = countDrains(down);
  expect([down.write(randomBytes(60_000)), down.write(randomBytes(60_000))]).toEqual([true, false]);
  client.listener?.drained?.();
  expect(drains.count).toBe(0);
  await settle();
  expect(drains.count).toBe(1);
});

test('many fast downloads share several turns in their order, and a short piece does not wait for them', async () => {
  const downloads = Array.from({ length: 20 }, () => relay('gzip'));
  for (const [down] of downloads) down.write(Buffer.alloc(100_000));
  const [stream, reader] = relay('gzip');
  stream.write(Buffer.from('word'));
  await turn();
  expect(String(reader.decode(true))).toBe('word');
  for (const served of [8, 16, 20]) {
    await turn();
    expect(downloads.map(([, client]) => client.bytes > 0)).toEqual(downloads.map((_, at) => at < served));
  }
});

test('a client without room pauses the upstream until it has drained', async () => {
  const [down, client] = relay('gzip');
  const drains = countDrains(down);
  client.hasRoom = false;
  down.write(text);
  await turn();
  expect(down.write(text)).toBe(false);
  await turn();
  expect(drains.count).toBe(0);
  client.listener?.drained?.();
  expect([drains.count, down.write(text)]).toEqual([1, true]);
});

test('an exception at the end of a turn cuts only this response', async () => {
  const [down, client] = relay('gzip');
  client.head = () => {
    throw new Error('the head cannot be written');
  };
  down.write(text);
  await turn();
  expect([client.ends, client.bytes]).toEqual([['cut'], 0]);
});
