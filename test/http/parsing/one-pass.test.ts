import { Writable } from 'node:stream';
import { expect, test } from 'vitest';
import { ByteRange, ByteSource, MessageBuffer } from '../../../packages/balancer/src/connection/bytes.ts';
import { RequestReader } from '../../../packages/balancer/src/fast-lane/messages.ts';
import { createTrustedProxies } from '../../../packages/balancer/src/http/addresses.ts';
import type { HeaderLines } from '../../../packages/balancer/src/http/header-lines.ts';
import {
  buildRequestHead,
  type HeadOptions,
  type RequestHead,
} from '../../../packages/balancer/src/http/request-head.ts';
import { routeHashOf } from '../../../packages/balancer/src/proxy/crash-blame.ts';
import {
  type ReceivedHead,
  readAnyResponse,
  readPlainResponse,
} from '../../../packages/balancer/src/upstream/response-reader.ts';
import { Rng } from '../../sim/machine/rng.ts';

/** The one-pass readers against the general ones, without sockets: also behind a trusted proxy, at the limits, and while options change. */

const cases = 10_000;

function drawLines(rng: Rng, first: string, others: readonly string[]): readonly string[] {
  const lines = Array.from({ length: rng.int(6) }, () => rng.pick(others));
  if (rng.chance(0.95)) lines.splice(rng.int(lines.length + 1), 0, first);
  return lines;
}

const message = new MessageBuffer();

function bytesOf(lines: HeaderLines): string {
  let text = '';
  const sink = new Writable({
    write(chunk: Buffer, _, done) {
      text += chunk.toString('latin1');
      done();
    },
  });
  lines.writeTo(message.begin());
  message.writeTo(sink);
  return text;
}

/** All forms, and what a lookup finds for each name. */
const formsOf = (lines: HeaderLines): unknown => [
  bytesOf(lines),
  lines.text,
  lines.list.map((part, at) => (at % 2 === 0 ? lines.all(part.toLowerCase()) : part)),
];

/** Every property, also those that a scanned head makes on demand. */
function describeRequest(head: RequestHead): string {
  const { pathBytes = null, ...all } = { ...head, path: head.path, accept: head.accept, lines: formsOf(head.lines) };
  const present = Object.entries(all).filter(([, value]) => value !== undefined);
  const sorted = present.sort(([a], [b]) => a.localeCompare(b));
  return JSON.stringify([sorted, pathBytes?.text ?? head.path, routeHashOf(head)]);
}

const requestLines = [
  ...['Accept: a', 'accept: b', 'Cookie: a=1', 'Cookie: a=2', `Cookie: ${'c'.repeat(31)}`, 'X-Id: 1', 'x-id: 2'],
  ...[
    'A: ',
    'A:1',
    'A:  1',
    'A: 1 ',
    'Close: 1',
    'Host: c',
    'Max-Forwards: 0',
    'Max-Forwards: 2',
    'Idempotency-Key: k',
  ],
  ...[
    'Via: 1.1 other',
    'Via: 1.1 here',
    `Via: ${'1.1 here, '.repeat(4)}1.1 here`,
    'Forwarded: for=x',
    'X-Real-IP: 1',
    'X_Forwarded_For: 1',
    'X_Own: 1',
  ],
  ...['X-Forwarded-For: 192.0.2.1', 'X-Forwarded-For: 192.0.2.2', 'X-Forwarded-Proto: https', 'X-Forwarded-Host: d'],
  ...['X-Forwarded-User: u', 'Limpet-Session: s', 'Proxy-Authorization: p', 'Authorization: NTLM x'],
  // The first has the hash of the name `Cookie`.
  ...['CookjF: a=3', `${'N'.repeat(70)}: 1`],
];

test('reads each request head of a connection as the head builder does, and leaves refused ones to the careful lane', () => {
  const rng = new Rng(23, 0);
  const peer = { address: '10.0.0.1', port: 1, isSecure: false };
  const reader = new RequestReader(peer);
  const clientLimits = { headBytes: 170, headerLines: 6, cookieBytes: 30, targetBytes: 8 };
  const plain: HeadOptions = { headerName: null, trust: createTrustedProxies([]), pseudonym: 'here', clientLimits };
  const behindProxy = { ...plain, headerName: 'x-id', trust: createTrustedProxies(['10.0.0.0/8']) };
  let options = plain;
  let lines: readonly string[] = ['Host: a'];
  let served = 0;
  for (let round = 0; round < cases; round++) {
    if (rng.chance(0.2)) options = rng.pick([plain, behindProxy]);
    if (rng.chance(0.7)) {
      const last = rng.pick([[], ['Connection: close'], ['connection: Keep-Alive'], ['Content-Length: 07']]);
      lines = [...drawLines(rng, rng.pick(['Host: a', 'Host: b', 'host: a:1', 'Host: a b']), requestLines), ...last];
    }
    const method = rng.pick(['GET', 'POST', 'OPTIONS']);
    const url = rng.pick(['/', '/a?b', '/2345678', '/23456789']);
    const text = [`${method} ${url} HTTP/1.1`, ...lines, '', ''].join('\r\n');
    const rawHeaders = lines.flatMap((line) => /^([^:]+): *(.*?) *$/.exec(line)?.slice(1) ?? []);
    const built = buildRequestHead(
      { ...peer, method, url, httpVersion: '1.1', rawHeaders, body: 'by-fields' },
      options,
    );
    const read = reader.read(Buffer.from(text), text.length, options);
    const got = typeof read === 'string' ? read : describeRequest(read.head);
    expect(got, text).toBe(built.kind === 'head' ? describeRequest(built) : 'careful');
    if (built.kind === 'head') served += 1;
  }
  expect(served).toBeGreaterThan(cases / 4);
});

const responseLines = [
  ...['Date: x', 'A: ', 'A:1', 'A: 1 ', 'A: 1', 'Set-Cookie: a=1', 'set-cookie: b=2', 'Close: 1', 'Upgrade: h2'],
  ...['Connection: close', 'Connection: keep-alive', 'Connection: A', 'Keep-Alive: timeout=5', 'Content-Length: 2'],
  ...['limpet-request: 1', 'Limpet-Request: 2', 'limpet-view: 1.2', 'limpet-sessions: none', 'limpet-verdict: gone'],
  ...['Limpet-Other: 1', 'WWW-Authenticate: NTLM', 'Proxy-Authenticate: Negotiate'],
];
const framings = ['Content-Length: 12', 'content-length: 0', 'Content-Length: 01', 'Transfer-Encoding: Chunked'];
const statuses = ['200 OK', '200 OK', '200 ', '200', '204 No', '304 Same', '401 Who', '103 Hints', '999 x\ty'];

const describeHead = (received: ReceivedHead | string | null): string =>
  JSON.stringify(
    typeof received === 'string' || received === null ? received : [received, formsOf(received.head.fields)],
    (key, value: unknown) => (value instanceof ByteRange ? value.text : key === 'source' ? undefined : value),
  );

test('reads whole, damaged and truncated response heads as the general parser does, or leaves them to it', () => {
  const rng = new Rng(23, 1);
  let read = 0;
  for (let round = 0; round < cases; round++) {
    const lines = drawLines(rng, rng.pick(framings), responseLines);
    const bytes = Buffer.from([`HTTP/1.1 ${rng.pick(statuses)}`, ...lines, '', 'body'].join('\r\n'));
    if (rng.chance(0.4)) bytes[rng.int(bytes.length)] = rng.pick([0, 9, 10, 13, 32, 48, 58, rng.int(256)]);
    // The bytes after `length` are those of an earlier read.
    const length = rng.chance(0.2) ? bytes.length - rng.int(10) : bytes.length;
    const method = rng.pick(['GET', 'HEAD']);
    const plain = readPlainResponse(method, new ByteSource(bytes), length);
    if (plain === null) continue;
    read += 1;
    expect(describeHead(plain), bytes.toString('latin1')).toBe(
      describeHead(readAnyResponse(method, bytes.subarray(0, length))),
    );
  }
  expect(read).toBeGreaterThan(cases / 10);
});
