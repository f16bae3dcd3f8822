import { expect, test } from 'vitest';
import { appendLine, joinChunks } from './heads.ts';

function append(...parts: readonly (string | Buffer)[]): string | null {
  const chunks = appendLine(
    parts.map((chunk) => ({ chunk, encoding: 'latin1' })),
    'b: 2\r\n',
  );
  return chunks && joinChunks(chunks).toString('latin1');
}

test('appends a line to the final head, and leaves an interim response and the body as they are', () => {
  const [head, body] = ['HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\na: 1\r\n', '\r\nx\r\n\r\n'];
  for (const first of [head + body, Buffer.from(head + body)])
    expect(append(first, 'y')).toBe(`${head}b: 2\r\n${body}y`);
});

test('appends nothing to an interim response, or to a head whose end is still to come', () => {
  expect([append('HTTP/1.1 103 Early Hints\r\n\r\n'), append('HTTP/1.1 200 OK\r\n', '\r\n')]).toEqual([null, null]);
});
