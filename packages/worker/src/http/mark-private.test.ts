import { expect, test } from 'vitest';
import { markPrivate } from './heads.ts';

const head = 'HTTP/1.1 200 OK\r\nCache-Control: public, max-age=60\r\nVercel-CDN-Cache-Control: max-age=60\r\n\r\n';
const mark = (cookieName: string | undefined, cookieLine: string) =>
  markPrivate([{ chunk: head, encoding: 'latin1' }], { cookieName }, cookieLine)[0]?.chunk;

test.each(['connect.sid', undefined])(
  "makes a response private that gets Limpet's cookie beside a session in %s",
  (name) => {
    expect(mark(name, 'set-cookie: JSESSIONID-last=a\r\n')).toBe(
      'HTTP/1.1 200 OK\r\nCache-Control: private, max-age=60\r\n\r\n',
    );
    expect(mark(name, '')).toBe(head);
  },
);
