import { brotliCompressSync, brotliDecompressSync, deflateRawSync, inflateRawSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { compressNow } from './encoders.ts';

test.each([
  ['Brotli', brotliCompressSync, brotliDecompressSync],
  ['deflate', deflateRawSync, inflateRawSync],
])('leaves no buffer in the stream that Node makes for a call of %s', (_, compress, decompress) => {
  const body = Buffer.alloc(10_000, 'a page');
  const results: unknown[] = [];
  const watched = (bytes: Buffer, options: object): Buffer => {
    const result = compress(bytes, options);
    results.push(result);
    return result;
  };
  expect(decompress(compressNow(watched, body, {}))).toEqual(body);
  const [{ engine }] = results as [{ readonly engine: object }];
  expect(Object.values(engine).filter(ArrayBuffer.isView)).toEqual([]);
});
