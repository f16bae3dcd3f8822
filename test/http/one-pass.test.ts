import { expect, test } from 'vitest';
import { createTrust } from '../../packages/balancer/src/addresses.ts';
import { readAnyAnswer } from '../../packages/balancer/src/fast-lane/answer-reader.ts';
import { type ReceivedHead, readPlainAnswer } from '../../packages/balancer/src/fast-lane/plain-answer.ts';
import { RequestReader } from '../../packages/balancer/src/fast-lane/request-reader.ts';
import type { HeaderLines } from '../../packages/balancer/src/header-lines.ts';
import { buildRequestHead, type HeadOptions } from '../../packages/balancer/src/request-head.ts';
import { Dice } from '../sim/dice.ts';

/** The one-pass readers against the general ones, without sockets: also behind a trusted proxy, at the limits, and while options change. */

const cases = 10_000;

function drawLines(dice: Dice, first: string, others: readonly string[]): readonly string[] {
  const lines = Array.from({ length: dice.int(6) }, () => dice.pick(others));
  if (dice.chance(0.95)) lines.splice(dice.int(lines.length + 1), 0, first);
  return lines;
}

/** Both forms, and what a lookup finds for each name. */
const formsOf = (lines: HeaderLines): unknown => [
  lines.text,
  lines.list.map((part, at) => (at % 2 === 0 ? lines.all(part.toLowerCase()) : part)),
];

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
  ...['Via: 1.1 other', 'Via: 1.1 here', 'Forwarded: for=x', 'X-Real-IP: 1', 'X_Forwarded_For: 1', 'X_Own: 1'],
  ...['X-Forwarded-For: 192.0.2.1', 'X-Forwarded-For: 192.0.2.2', 'X-Forwarded-Proto: https', 'X-Forwarded-Host: d'],
  ...['X-Forwarded-User: u', 'Limpet-Session: s', 'Proxy-Authorization: p', 'Authorization: NTLM x'],
  // The first has the hash of the name `Cookie`.
  ...['CookjF: a=3', `${'N'.repeat(70)}: 1`],
];

test('request heads on one connection: each is what the head builder makes of it, or left to the careful lane if that refuses it', () => {
  const dice = new Dice(23, 0);
  const peer = { address: '10.0.0.1', port: 1, isSecure: false };
  const reader = new RequestReader(peer);
  const clientLimits = { headBytes: 170, headerLines: 6, cookieBytes: 30, targetBytes: 8 };
  const plain: HeadOptions = { headerName: null, trust: createTrust([]), pseudonym: 'here', clientLimits };
  const behindProxy = { ...plain, headerName: 'x-id', trust: createTrust(['10.0.0.0/8']) };
  let options = plain;
  let lines: readonly string[] = ['Host: a'];
  let served = 0;
  for (let round = 0; round < cases; round++) {
    if (dice.chance(0.2)) options = dice.pick([plain, behindProxy]);
    if (dice.chance(0.7)) {
      const last = dice.pick([[], ['Connection: close'], ['connection: Keep-Alive'], ['Content-Length: 07']]);
      lines = [...drawLines(dice, dice.pick(['Host: a', 'Host: b', 'host: a:1', 'Host: a b']), requestLines), ...last];
    }
    const method = dice.pick(['GET', 'POST', 'OPTIONS']);
    const url = dice.pick(['/', '/a?b', '/2345678', '/23456789']);
    const text = [`${method} ${url} HTTP/1.1`, ...lines, '', ''].join('\r\n');
    const rawHeaders = lines.flatMap((line) => /^([^:]+): *(.*?) *$/.exec(line)?.slice(1) ?? []);
    const built = buildRequestHead(
      { ...peer, method, url, httpVersion: '1.1', rawHeaders, body: 'by-fields' },
      options,
    );
    const read = reader.read(Buffer.from(text), text.length, options);
    const got = typeof read === 'string' ? read : { ...read.head, lines: formsOf(read.head.lines) };
    const wanted = built.kind === 'head' ? { ...built, lines: formsOf(built.lines) } : 'careful';
    expect(JSON.stringify(got), text).toBe(JSON.stringify(wanted));
    if (built.kind === 'head') served += 1;
  }
  expect(served).toBeGreaterThan(cases / 4);
});

const answerLines = [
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
  );

test('response heads, some with a wrong byte or cut short: read as the general parser reads them, or left to it', () => {
  const dice = new Dice(23, 1);
  let read = 0;
  for (let round = 0; round < cases; round++) {
    const lines = drawLines(dice, dice.pick(framings), answerLines);
    const bytes = Buffer.from([`HTTP/1.1 ${dice.pick(statuses)}`, ...lines, '', 'body'].join('\r\n'));
    if (dice.chance(0.4)) bytes[dice.int(bytes.length)] = dice.pick([0, 9, 10, 13, 32, 48, 58, dice.int(256)]);
    // The bytes after `length` are those of an earlier read.
    const length = dice.chance(0.2) ? bytes.length - dice.int(10) : bytes.length;
    const method = dice.pick(['GET', 'HEAD']);
    const plain = readPlainAnswer(method, bytes, length, null);
    if (plain === null) continue;
    read += 1;
    expect(describeHead(plain), bytes.toString('latin1')).toBe(
      describeHead(readAnyAnswer(method, bytes.subarray(0, length))),
    );
  }
  expect(read).toBeGreaterThan(cases / 10);
});
