import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { brotliDecompressSync, constants, gunzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Downstream, DownstreamListener } from '../http/downstream.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { RequestHead } from '../http/request-head.ts';
import { readResponseHead } from '../http/response-head.ts';
import { assetBytesMax, assetsBytesMax, batchBytesMax, draftsBytesMax, popularAssetUses } from '../limits/limits.ts';
import { AssetDownstream } from './asset-downstream.ts';
import { KnownAssets } from './known-assets.ts';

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

function relay(accepted: string, length: number | null = null): [AssetDownstream, RecordingClient] {
  const client = new RecordingClient();
  const request = { method: 'GET', lines: HeaderLines.ofList(['Accept-Encoding', accepted]) } as RequestHead;
  const down = new AssetDownstream(client, request);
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
  const property = fc.property(turns, codings, fc.boolean(), async (batches, accepted, hasLength) => {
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
  const property = fc.property(turns, async (batches) => {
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

/** Sends files through one table of known files, as an upstream that obeys backpressure. */
class Site {
  readonly #assets = new KnownAssets();

  begin(length: number, { path = '/app.js', accepted = 'gzip, br', status = 200, lines = scriptLines } = {}) {
    const client = new RecordingClient();
    const request = { method: 'GET', path, lines: HeaderLines.ofList(['Accept-Encoding', accepted]) } as RequestHead;
    const down = new AssetDownstream(client, request, this.#assets);
    down.relay(readResponseHead('GET', status, 'OK', [...lines, 'Content-Length', String(length)]));
    return { down, client };
  }

  async send(body: Buffer, options: Parameters<Site['begin']>[1] = {}): Promise<RecordingClient> {
    const { down, client } = this.begin(body.length, options);
    // A turn passes before the body, so that only a known file gets Brotli.
    await turn();
    for (let at = 0; at < body.length; at += 50_000) await writeAndWait(down, body.subarray(at, at + 50_000));
    await end(down);
    return client;
  }

  /** Whether the file's head is held back. This sends no body, and so teaches nothing. */
  async knows(length: number, path = '/app.js'): Promise<boolean> {
    const { down, client } = this.begin(length, { path });
    await turn();
    down.clientLeft();
    return client.status === 0;
  }

  async teach(body: Buffer, path = '/app.js'): Promise<void> {
    await this.send(body, { path });
    await this.send(body, { path });
    await expect.poll(() => this.knows(body.length, path), { interval: 1, timeout: 20_000 }).toBe(true);
  }

  /** Files are compressed in their order, so all earlier ones are done when a new one is known. */
  settle(): Promise<void> {
    return this.teach(text, `/${randomBytes(8).toString('hex')}`);
  }
}

const scriptLines = ['Content-Type', 'text/javascript', 'ETag', '"a"'];

const writeAndWait = (down: Downstream, piece: Buffer): Promise<void> =>
  new Promise((drained) => {
    down.listener = { clientLeft: () => {}, drained };
    if (down.write(piece)) drained();
  });

const end = (down: AssetDownstream): Promise<void> =>
  new Promise((sent) => {
    down.end();
    down.close(sent);
  });

function changed(body: Buffer, at: number): Buffer {
  const copy = Buffer.from(body);
  copy.writeUInt8(body.readUInt8(at) ^ 1, at);
  return copy;
}

describe('a file that the app sends again and again', () => {
  const script = Buffer.alloc(300_000, text);

  test('arrives as the app has sent it, wherever it differs or is cut, and however its client reads', async () => {
    const seen = new Set<string>();
    const files = fc
      .array(pieces, { minLength: 1, maxLength: 12, size: 'max' })
      .map((all) => Buffer.concat([text, ...all]));
    const places = fc.option(fc.oneof(fc.constantFrom(0, -1), fc.nat(1_000_000)), { freq: 2 });
    const steps = fc.array(fc.tuple(sizes, fc.boolean(), fc.boolean()), { minLength: 1 });
    const property = fc.property(files, places, places, steps, codings, async (file, differs, cuts, plan, accepted) => {
      const site = new Site();
      await site.teach(file);
      const placeOf = (place: number): number => (place + file.length) % file.length;
      const whole = differs === null ? file : changed(file, placeOf(differs));
      const body = cuts === null ? whole : whole.subarray(0, placeOf(cuts));
      const { down, client } = site.begin(file.length, { accepted });
      const reader = setInterval(() => client.listener?.drained?.(), 1);
      for (let at = 0, step = 0; at < body.length; step += 1) {
        const [size = 0, pauses, hasRoom = true] = plan[step % plan.length] ?? [];
        client.hasRoom = hasRoom;
        const next = at + Math.max(size, step * step);
        await writeAndWait(down, body.subarray(at, next));
        if (pauses) await turn();
        at = next;
      }
      if (cuts === null) await end(down);
      else down.cut();
      await settle();
      clearInterval(reader);
      const [coding, length] = [client.lines.first('content-encoding'), client.lines.first('content-length')];
      const received = client.decode(cuts !== null);
      expect(client.ends).toEqual([cuts === null ? 'end' : 'cut']);
      expect(received.equals(cuts === null ? body : body.subarray(0, received.length))).toBe(true);
      expect([undefined, ...accepted.split(', ')]).toContain(coding);
      if (cuts !== null) expect([undefined, String(file.length)]).toContain(length);
      else expect([undefined, String(client.bytes)]).toContain(length);
      if (cuts === null && differs === null && accepted.includes('br'))
        expect([coding, length]).toEqual(['br', String(client.bytes)]);
      if (accepted.includes('br')) seen.add(`${differs === null ? 'equal' : 'other'} ${client.ends}`);
    });
    await fc.assert(property, { numRuns: 250 });
    expect([...seen].sort()).toEqual(['equal cut', 'equal end', 'other cut', 'other end']);
  });

  test('shrinks further when it has been sent often, also while a client reads the earlier bytes', async () => {
    const site = new Site();
    await site.teach(text);
    const { bytes } = await site.send(text);
    await site.settle();
    expect((await site.send(text)).bytes).toBe(bytes);
    const earlier = site.begin(text.length);
    for (let use = 0; use < popularAssetUses; use += 1) await site.send(text);
    await site.settle();
    await writeAndWait(earlier.down, text);
    await end(earlier.down);
    const later = await site.send(text);
    expect([earlier.client.bytes, later.bytes < bytes]).toEqual([bytes, true]);
    expect([earlier.client, later].map((client) => client.decode().equals(text))).toEqual([true, true]);
  });

  test('keeps the headers of each response', async () => {
    const site = new Site();
    await site.teach(script);
    const { lines } = await site.send(script, { path: '/app.js?v=2', lines: [...scriptLines, 'Set-Cookie', 'a=b'] });
    expect(['content-encoding', 'set-cookie', 'etag'].map((name) => lines.first(name))).toEqual(['br', 'a=b', 'W/"a"']);
  });

  test.each([
    ['a page', { lines: ['Content-Type', 'text/html', 'ETag', '"a"'] }, 'gzip'],
    ['an error', { status: 404 }, 'gzip'],
    ['a client that prefers gzip', { accepted: 'gzip, br;q=0.5' }, 'gzip'],
    ['no-transform', { lines: [...scriptLines, 'Cache-Control', 'no-transform'] }, undefined],
    ['a range', { status: 206 }, undefined],
  ])('is not used for %s', async (_, options, coding) => {
    const site = new Site();
    await site.teach(script);
    expect((await site.send(script, options)).lines.first('content-encoding')).toBe(coding);
  });

  test('is not compressed ahead if it differs for each user, or is too large', async () => {
    const site = new Site();
    const large = Buffer.alloc(assetBytesMax + 1);
    for (let user = 0; user < 4; user += 1) {
      await site.send(changed(script, user));
      await site.send(large);
    }
    await site.settle();
    expect([await site.knows(script.length), await site.knows(large.length)]).toEqual([false, false]);
  });

  test('is learned anew when it changes under the same tag', async () => {
    const site = new Site();
    const next = changed(script, 7);
    await site.teach(script);
    await site.send(next);
    await site.teach(next);
    const client = await site.send(next);
    expect([client.lines.first('content-encoding'), client.decode().equals(next)]).toEqual(['br', true]);
  });

  test.each([
    ['is equal', null],
    ['differs in its last byte', 999_999],
  ])('goes to a client without room in small pieces if it %s', async (_, place) => {
    const site = new Site();
    const file = randomBytes(1_000_000);
    await site.teach(file);
    const body = place === null ? file : changed(file, place);
    const { down, client } = site.begin(file.length);
    client.hasRoom = false;
    down.write(body.subarray(0, -1));
    down.write(body.subarray(-1));
    let isSent = false;
    void end(down).then(() => {
      isSent = true;
    });
    for (let before = 0; client.ends.length === 0; client.listener?.drained?.()) {
      await settle().then(settle);
      expect(client.bytes - before).toBeLessThan(2.1 * batchBytesMax);
      expect(isSent).toBe(client.ends.length > 0);
      before = client.bytes;
    }
    expect([client.ends, client.decode().equals(body)]).toEqual([['end'], true]);
  });

  test('is learned although a visitor stalls in it, and many have left others early', async () => {
    const site = new Site();
    for (let left = 0; left * assetBytesMax <= draftsBytesMax; left += 1) {
      for (const leave of ['clientLeft', 'cut'] as const) {
        const { down } = site.begin(assetBytesMax, { path: `/${leave}/${left}.js` });
        down.write(text);
        down[leave]();
      }
    }
    site.begin(script.length).down.write(script.subarray(0, 1_000));
    await site.teach(script);
  });

  test('is left to a later response while others take all room for collecting', async () => {
    const site = new Site();
    const others = Array.from({ length: draftsBytesMax / assetBytesMax }, (_, at) =>
      site.begin(assetBytesMax, { path: `/${at}` }),
    );
    for (let visit = 0; visit < 3; visit += 1) await site.send(script);
    for (const { down } of others) down.clientLeft();
    await site.settle();
    expect(await site.knows(script.length)).toBe(false);
  });

  test('evicts the least recently used file that no client is reading', async () => {
    const site = new Site();
    const file = Buffer.alloc(assetBytesMax);
    const paths = Array.from({ length: assetsBytesMax / assetBytesMax - 1 }, (_, at) => `/${at}.js`);
    await site.teach(file, '/read.js');
    const reader = site.begin(file.length, { path: '/read.js' });
    for (const path of paths) await site.teach(file, path);
    reader.down.clientLeft();
    const known = (all: readonly string[]) => Promise.all(all.map((path) => site.knows(file.length, path)));
    expect(await known(['/read.js', ...paths])).toEqual([true, ...paths.map((_, at) => at > 0)]);
    await site.teach(file, '/new.js');
    expect(await known(['/read.js', '/1.js'])).toEqual([false, true]);
  });
});
