import { Rng } from '../../sim/machine/rng.ts';
import type { Rig } from '../rig/rig.ts';
import { Oracle, type Outcome } from './oracle.ts';

/** Requests of a grammar, broken in places, cut anywhere: what the oracle says of them, reproducible from a seed. */

const methods = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'QUERY', 'PROPFIND'];
const targets = ['/', '/a?b=c', '//x/../y', '/%2e%2e/%00', 'http://b.example:8080/p?q', 'http://b', '/?', '/;,[]|^'];
const hosts = ['a', 'a.example:80', '127.0.0.1', '[::1]:8080', 'A-b_c'];
const names = ['X-A', 'x-b', 'Accept', 'Cookie', 'Content-Type', 'TE', 'Keep-Alive', 'X-Forwarded-For', 'Limpet-View'];
const values = ['1', '', 'a, b', '"q\\""', 'x\xe9\xff', 'a\tb', 'trailers', 'JSESSIONID=1; b=2', 'GET / HTTP/1.1'];
const plainNames = [...names.filter((name) => name !== 'TE' && name !== 'Keep-Alive'), 'X_Real_IP', 'X-Forwarded-Port'];
const plainValues = values.filter((value) => !value.includes('\xff'));
const connectionValues = ['keep-alive', 'X-A', 'x-b, TE', 'Keep-Alive,X-C'];
const extensions = ['', '', ';a', ';a=b', ';a="b;c"'];
const trailers = ['', '', 'X-Trailer: 1\r\n', 'Cookie: late\r\n'];

/** Bytes and lines that servers have stumbled over. */
const odd = [
  '\0',
  '\x01',
  '\t',
  '\n',
  '\x0b',
  '\x0c',
  '\r',
  '\r\n',
  ' ',
  '"',
  ',',
  ':',
  ';',
  '\x7f',
  '\x80',
  '\x85',
  '\xa0',
  '\xff',
];
const fragments = [
  'Transfer-Encoding: chunked\r\n',
  'Transfer-Encoding: identity\r\n',
  'Content-Length: 5\r\n',
  'Content-Length: 0\r\n',
  'Host: evil\r\n',
  'Connection: close\r\n',
  'Connection: Content-Length\r\n',
  'Expect: 100-continue\r\n',
  'Upgrade: h2c\r\n',
  ' folded\r\n',
  '\r\n\r\n',
  '0\r\n\r\n',
  'GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n',
  'HTTP/1.0',
  'HTTP/1.1',
  'chunked',
];

function drawBody(rng: Rng): string {
  const length = rng.int(40);
  const plain = Array.from({ length }, () => String.fromCharCode(rng.int(256))).join('');
  return rng.chance(0.3) ? 'GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n' : plain;
}

function drawFramed(rng: Rng): string {
  if (rng.chance(0.4)) return '\r\n';
  const body = drawBody(rng);
  if (rng.chance(0.5)) return `Content-Length: ${rng.chance(0.2) ? '00' : ''}${body.length}\r\n\r\n${body}`;
  let chunked = '';
  for (let at = 0; at < body.length;) {
    const size = 1 + rng.int(body.length - at);
    const hex = size.toString(16);
    chunked += `${rng.chance(0.2) ? `0${hex.toUpperCase()}` : hex}${rng.pick(extensions)}\r\n${body.slice(at, at + size)}\r\n`;
    at += size;
  }
  return `${rng.pick(['Transfer-Encoding', 'transfer-encoding'])}: ${rng.pick(['chunked', 'Chunked'])}\r\n\r\n${chunked}0${rng.pick(extensions)}\r\n${rng.pick(trailers)}\r\n`;
}

function drawRequest(rng: Rng): string {
  const method = rng.pick(methods);
  const isForServer = method === 'OPTIONS';
  const target = rng.pick(isForServer ? targets.filter((one) => one !== 'http://b') : targets);
  let head = `${method} ${target} HTTP/1.1\r\n${rng.pick(['Host', 'host', 'HOST'])}: ${rng.pick(hosts)}\r\n`;
  for (let count = rng.int(5); count > 0; count--)
    head += `${rng.pick(names)}:${rng.pick(['', ' ', '\t '])}${rng.pick(values)}\r\n`;
  if (rng.chance(0.2)) head += `Connection: ${rng.pick(connectionValues)}\r\n`;
  return head + drawFramed(rng);
}

/** Two requests with the same lines, spelled as browsers do: the fast lane forwards slices of the first, and recognizes the second. */
function drawRepeated(rng: Rng): string {
  const lines = Array.from({ length: rng.int(6) }, () => `${rng.pick(plainNames)}: ${rng.pick(plainValues)}`);
  const body = rng.chance(0.3) ? drawBody(rng) : null;
  const decisive = [
    `Host: ${rng.pick(hosts)}`,
    'Connection: keep-alive',
    ...(body === null ? [] : [`Content-Length: ${body.length}`]),
  ];
  for (const line of decisive) lines.splice(rng.int(lines.length + 1), 0, line);
  const request = (): string =>
    `${rng.pick(['GET', 'POST', 'PUT'])} ${rng.pick(['/', '/a?b=c'])} HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n${body ?? ''}`;
  return request() + request();
}

/** Breaks the text in one place. */
function mutate(text: string, rng: Rng): string {
  const at = rng.int(text.length + 1);
  const before = text.slice(0, at);
  const after = text.slice(at);
  const lines = text.split('\r\n');
  const line = rng.int(lines.length);
  switch (rng.int(7)) {
    case 0:
      return before + String.fromCharCode((after.charCodeAt(0) || 0) ^ (1 << rng.int(8))) + after.slice(1);
    case 1:
      return before + rng.pick(odd) + after;
    case 2:
      return before + after.slice(1 + rng.int(3));
    case 3:
      return [...lines.slice(0, line), lines[line], ...lines.slice(line)].join('\r\n');
    case 4:
      return [...lines.slice(0, line), ...lines.slice(line + 1)].join('\r\n');
    case 5:
      return before + rng.pick(fragments) + after;
    default:
      return [...lines.slice(0, line), (lines[line] ?? '') + rng.pick(odd), ...lines.slice(line + 1)].join('\r\n');
  }
}

/** One or two requests of the grammar, and the same text broken in up to three places. */
export function drawInput(rng: Rng): { readonly sound: string; readonly text: string } {
  const sound = rng.chance(0.3)
    ? drawRepeated(rng)
    : Array.from({ length: 1 + rng.int(2) }, () => drawRequest(rng)).join('');
  let text = sound;
  for (let breaks = rng.int(4); breaks > 0; breaks--) text = mutate(text, rng);
  return { sound, text };
}

export function cutAnywhere(text: string, rng: Rng): readonly string[] {
  const places = Array.from({ length: rng.int(5) }, () => rng.int(text.length + 1)).sort((a, b) => a - b);
  return [...places, text.length]
    .map((end, at) => text.slice(places[at - 1] ?? 0, end))
    .filter((piece) => piece !== '');
}

export interface Tally {
  cases: number;
  served: number;
  refused: number;
  open: number;
}

/**
 * Examines `cases` inputs. Throws at the first that is wrong, with the seed and the input. `reference`: a balancer in which the careful
 * lane reads everything; the same must become of each input there.
 */
export async function fuzz(rig: Rig, seed: number, cases: number, reference: Rig | null = null): Promise<Tally> {
  const oracle = new Oracle(rig);
  const other = reference === null ? null : new Oracle(reference);
  const tally: Tally = { cases: 0, served: 0, refused: 0, open: 0 };
  try {
    for (; tally.cases < cases; tally.cases++) {
      const rng = new Rng(seed, tally.cases);
      const { sound, text } = drawInput(rng);
      const isReused = rng.chance(0.5);
      const pieces = cutAnywhere(text, rng);
      try {
        const outcome = await oracle.examine(pieces, isReused);
        count(tally, outcome);
        const careful = (await other?.examine(pieces, isReused)) ?? outcome;
        if (alike(careful) !== alike(outcome))
          throw new Error(`the lanes differ: ${JSON.stringify({ careful, outcome })}`);
        if (text === sound && (outcome.refused !== null || outcome.isOpen))
          throw new Error('a sound request was refused');
      } catch (error) {
        throw new Error(`seed ${seed}, case ${tally.cases}: ${JSON.stringify(pieces)}`, { cause: error });
      }
    }
    return tally;
  } finally {
    oracle.close();
    other?.close();
  }
}

/** What both lanes must agree on. A long unknown method is 501 when its line is seen whole, and 400 when it comes in pieces. */
const alike = ({ refused, ...rest }: Outcome): string =>
  JSON.stringify({ ...rest, refused: refused === 501 ? 400 : refused });

function count(tally: Tally, outcome: Outcome): void {
  if (outcome.refused !== null) tally.refused += 1;
  else if (outcome.isOpen) tally.open += 1;
  else if (outcome.served > 0) tally.served += 1;
}
