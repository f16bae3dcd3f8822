import { clientLimitsDefault } from '@limpet/config';
import { expect, test } from 'vitest';
import { buildRequestHead } from '../../../packages/balancer/src/http/request-head.ts';
import { readHttp2Head } from '../../../packages/balancer/src/http2/http2-request.ts';
import { readRequest } from '../rig/strict-reader.ts';

const options = { headerName: null, trust: () => false, clientLimits: clientLimitsDefault, pseudonym: 'here' };
const peer = { address: '192.0.2.1', isSecure: true };

/** A head with something at one place of it. */
const places: readonly (readonly [string, (it: string) => readonly string[]])[] = [
  ['the method', (it) => [':method', `G${it}T`, ':scheme', 'https', ':authority', 'a', ':path', '/']],
  ['the path', (it) => [':method', 'GET', ':scheme', 'https', ':authority', 'a', ':path', `/a${it}b`]],
  ['the authority', (it) => [':method', 'GET', ':scheme', 'https', ':authority', `a${it}b`, ':path', '/']],
  ['a name', (it) => [':method', 'GET', ':scheme', 'https', ':authority', 'a', ':path', '/', `x${it}y`, '1']],
  ['a value', (it) => [':method', 'GET', ':scheme', 'https', ':authority', 'a', ':path', '/', 'x', `a${it}b`]],
  ['a cookie', (it) => [':method', 'GET', ':scheme', 'https', ':authority', 'a', ':path', '/', 'cookie', `a=${it}`]],
];

/** The head as the worker gets it; null: it is refused. */
function written(list: readonly string[]): string | null {
  const raw = readHttp2Head(list, true, peer);
  const head = 'kind' in raw ? raw : buildRequestHead(raw, options);
  if (head.kind !== 'head') return null;
  const all = ['Host', head.host, ...head.lines.list];
  const lines = all.flatMap((name, at) => (at % 2 === 0 ? [`${name}: ${all[at + 1]}`] : []));
  return [`${head.method} ${head.path} HTTP/1.1`, ...lines, '', ''].join('\r\n');
}

test.each(places)('refuses each byte in %s, or turns it into a valid HTTP/1.1 head', (_, listOf) => {
  const texts = Array.from({ length: 256 }, (_, byte) => written(listOf(String.fromCharCode(byte))));
  const taken = texts.filter((text) => text !== null);
  const isOne = (text: string): boolean => {
    const reading = readRequest(text);
    return reading.kind === 'read' && reading.end === text.length;
  };
  expect(taken.filter((text) => !isOne(text))).toEqual([]);
  expect(taken.length).toBeGreaterThan(0);
});
