import { idOf, type UpstreamConnection } from '../rig/recording-upstream.ts';
import type { ReadRequest } from '../rig/strict-reader.ts';

/** What a broken or hostile worker may send instead of an answer. */

/**
 * `refused`: the client gets a 502 of Limpet's own. `cut`: part of the answer was out, and the client sees that it is
 * incomplete. An object: the answer could be read in one way only, and the client gets exactly this of it.
 */
export type Fate = 'refused' | 'cut' | { readonly status: number; readonly body: string };

export interface BadResponse {
  readonly name: string;
  readonly fate: Fate;
  readonly method: string;
  readonly send: (request: ReadRequest, connection: UpstreamConnection) => void;
}

const kinds: BadResponse[] = [];

function add(name: string, fate: Fate, send: BadResponse['send'], method = 'POST'): void {
  kinds.push({ name, fate, method, send });
}

/** An answer of this text; `ID` in it becomes the request's own id. `isLast`: the connection ends behind it. */
function addText(name: string, fate: Fate, text: string, { isLast = false, method = 'POST' } = {}): void {
  const send: BadResponse['send'] = (request, connection) => {
    connection.send(text.replaceAll('ID', idOf(request)));
    if (isLast) connection.socket.end();
  };
  add(name, fate, send, method);
}

const ok = { status: 200, body: 'ok' };
const start = 'HTTP/1.1 200 OK\r\nlimpet-request: ID\r\n';
const whole = `${start}Content-Length: 2\r\n`;
const chunked = `${start}Transfer-Encoding: chunked\r\n\r\n`;
/** A chunk, so that the head is out before what follows. */
const begun = `${chunked}3\r\nabc\r\n`;

// No head that could be read.
addText('another protocol', 'refused', 'SSH-2.0-OpenSSH\r\n');
addText('a body without a head', 'refused', '<html>hello</html>\r\n', { isLast: true });
addText('nothing, and closed', 'refused', '', { isLast: true });
addText('half a head, and closed', 'refused', `${start}Content-Le`, { isLast: true });
addText('an empty status', 'refused', 'HTTP/1.1  OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok');
addText('a status of two digits', 'refused', 'HTTP/1.1 20 OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok');
addText('a status of four digits', 'refused', 'HTTP/1.1 2000 OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok');
addText('status 099', 'refused', 'HTTP/1.1 099 OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok');
for (const status of [600, 999]) {
  const text = `HTTP/1.1 ${status} OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok`;
  addText(`status ${status}`, { status, body: 'ok' }, text);
}
addText('version 1.10', 'refused', 'HTTP/1.10 200 OK\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok');
addText('101 that nobody asked for', 'refused', 'HTTP/1.1 101 x\r\nlimpet-request: ID\r\n\r\nok');
addText(
  '101 to websocket that nobody asked for',
  'refused',
  'HTTP/1.1 101 x\r\nlimpet-request: ID\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nok',
);
addText('100 that nobody asked for', ok, `HTTP/1.1 100 Continue\r\n\r\n${whole}\r\nok`);

// Lines that two readers read in two ways.
addText('a folded line', 'refused', `${whole}X: a\r\n b\r\n\r\nok`);
addText('a space before the colon', 'refused', `${start}Content-Length : 2\r\n\r\nok`);
addText('a bare CR', 'refused', `${whole}X: a\rSet-Cookie: evil=1\r\n\r\nok`);
addText('LF instead of CRLF', 'refused', `${whole}X: a\n\r\nok`);
addText('a NUL', 'refused', `${whole}X: a\0b\r\n\r\nok`);
addText('a control character', 'refused', `${whole}X: a\x01b\r\n\r\nok`);
addText('a line without a colon', 'refused', `${whole}XYZ\r\n\r\nok`);
addText('an empty name', 'refused', `${whole}: x\r\n\r\nok`);
addText('a name of no token', 'refused', `${whole}\xc3\xa9: x\r\n\r\nok`);
addText('a head above 64 KiB', 'refused', `${whole}X: ${'a'.repeat(70_000)}\r\n\r\nok`);

// Framings that two readers read in two ways.
addText(
  'a length and a coding',
  ok,
  `${start}Content-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n`,
);
addText('an empty member before chunked', 'refused', `${start}Transfer-Encoding: ,chunked\r\n\r\n0\r\n\r\n`);
addText(
  'chunked on two lines',
  'refused',
  `${start}Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
);
addText('another coding before chunked', 'refused', `${start}Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n`);
addText('an unknown coding', 'refused', `${start}Transfer-Encoding: x\r\n\r\nok`, { isLast: true });
addText('two lengths that differ', 'refused', `${start}Content-Length: 2\r\nContent-Length: 3\r\n\r\nok`);
addText('two lengths that agree', ok, `${start}Content-Length: 2\r\nContent-Length: 2\r\n\r\nok`);
addText('a list of lengths', ok, `${start}Content-Length: 2, 2\r\n\r\nok`);
addText('a negative length', 'refused', `${start}Content-Length: -2\r\n\r\nok`);
addText('a hexadecimal length', 'refused', `${start}Content-Length: 0x2\r\n\r\nok`);
addText('a length of 2^64 + 2', 'refused', `${start}Content-Length: 18446744073709551618\r\n\r\nok`);

// Answers to someone else.
addText('no request id', 'refused', 'HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nsecret');
addText(
  "another request's id",
  'refused',
  `HTTP/1.1 200 OK\r\nlimpet-request: ${'0'.repeat(32)}\r\nContent-Length: 6\r\n\r\nsecret`,
);
addText('two ids, one of them its own', 'refused', `${whole}Limpet-Request: ${'0'.repeat(32)}\r\n\r\nok`);
addText('a verdict that is none', 'refused', `${whole}limpet-verdict: perhaps\r\n\r\nok`);

// Bodies that break.
addText('a short body, and closed', 'refused', `${start}Content-Length: 10\r\n\r\nok`, { isLast: true });
addText('a long body, and closed', 'cut', `${start}Content-Length: 100000\r\n\r\n${'x'.repeat(80_000)}`, {
  isLast: true,
});
addText('a chunk size that is none', 'cut', `${begun}zz\r\nok\r\n0\r\n\r\n`);
addText('a chunk size of 2^64 + 3', 'cut', `${begun}10000000000000003\r\nabc\r\n0\r\n\r\n`);
addText('a chunk longer than its size', 'cut', `${begun}3\r\nabcd\r\n0\r\n\r\n`);
addText('a chunk with LF', 'cut', `${begun}3\nabc\n0\n\n`);
addText('a chunk extension with a bare CR', 'cut', `${begun}3;a\rb\r\nabc\r\n0\r\n\r\n`);
addText('half a chunk, and closed', 'cut', `${begun}5\r\nab`, { isLast: true });
addText('no last chunk, and closed', 'cut', begun, { isLast: true });

// More than an answer.
addText('bytes behind the body', ok, `${whole}\r\nokEXTRA`);
addText(
  'another answer behind the body',
  ok,
  `${whole}\r\nok${start.replace('ID', '0'.repeat(32))}Content-Length: 4\r\n\r\nEVIL`,
);
addText('another answer behind the last chunk', { status: 200, body: 'abc' }, `${begun}0\r\n\r\n${whole}\r\nok`);
addText(
  'a body behind 204',
  { status: 204, body: '' },
  'HTTP/1.1 204 No Content\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok',
);
addText(
  'a body behind 304',
  { status: 304, body: '' },
  'HTTP/1.1 304 Not Modified\r\nlimpet-request: ID\r\nContent-Length: 2\r\n\r\nok',
);
addText('a body behind HEAD', { status: 200, body: '' }, `${whole}\r\nok`, { method: 'HEAD' });
add('an answer to nothing, on an idle connection', ok, (request, connection) => {
  connection.send(`${whole}\r\nok`.replace('ID', idOf(request)));
  setImmediate(() => setImmediate(() => connection.send('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nEVIL')));
});

// Odd, and understood in one way only.
addText('control characters in the reason', ok, `${whole.replace('OK', '\x1b[31mOK\x07')}\r\nok`);
addText('ends with the connection', ok, `${start}\r\nok`, { isLast: true });
addText('trailers', { status: 200, body: 'abc' }, `${begun}0\r\nSet-Cookie: late=1\r\nlimpet-request: 0\r\n\r\n`);
addText('1,500 lines, the cookie last', ok, `${whole}${'X-A: 1\r\n'.repeat(1_500)}Set-Cookie: late=1\r\n\r\nok`);

// What else the fixtures of llhttp try (test/response/), as far as it is not above.
const body = 'Content-Length: 2\r\n\r\nok';
for (const version of ['HTP/1.1', 'HTTP/01.1', 'HTTP/11.1', 'HTTP/1.01', 'HTTP/5.6', 'HTTPER/1.1']) {
  addText(`version ${version}`, 'refused', `${version} 200 OK\r\nlimpet-request: ID\r\n${body}`);
}
// Node's parser takes these and shows nobody what it took; the client gets a head written anew.
for (const version of ['HTTP/0.9', 'HTTP/2.0', 'RTSP/1.1', 'ICE/1.1']) {
  addText(`version ${version}`, ok, `${version} 200 OK\r\nlimpet-request: ID\r\n${body}`);
}
addText('two CRs behind the status line', ok, `HTTP/1.1 200 OK\r\rlimpet-request: ID\r\n${body}`);
addText('a tab behind the version', 'refused', `HTTP/1.1\t200 OK\r\nlimpet-request: ID\r\n${body}`);
addText('CR in front, a tab behind the version', 'refused', `\rHTTP/1.1\t200 OK\r\nlimpet-request: ID\r\n${body}`);
addText('a status of one digit', 'refused', `HTTP/1.1 2 OK\r\nlimpet-request: ID\r\n${body}`);
addText('two spaces before the status', 'refused', `HTTP/1.1  200 OK\r\nlimpet-request: ID\r\n${body}`);
addText('two spaces behind the status', ok, `HTTP/1.1 200  OK\r\nlimpet-request: ID\r\n${body}`);
addText('a status line without a reason', { status: 301, body: 'ok' }, `HTTP/1.1 301\r\nlimpet-request: ID\r\n${body}`);
addText('an empty reason', ok, `HTTP/1.1 200 \r\nlimpet-request: ID\r\n${body}`);
addText(
  'a reason in UTF-8',
  { status: 500, body: 'ok' },
  `HTTP/1.1 500 Ori\xc3\xabntatie\r\nlimpet-request: ID\r\nConnection: close\r\n${body}`,
  { isLast: true },
);
addText('CR behind the status line', 'refused', `HTTP/1.1 200 OK\rlimpet-request: ID\r\n${body}`);
addText('a space before the first line', 'refused', `HTTP/1.1 200 OK\r\n limpet-request: ID\r\n${body}`);
addText('a space within a name', 'refused', `${start}en-US Content-Type: text/xml\r\n${body}`);
addText('LF at every line', ok, `${start}${body}`.replaceAll('\r\n', '\n'));
addText(
  'LF at every line, to the end',
  { status: 200, body: 'BODY\n' },
  `${start}Foo: abc\r\n\r\nBODY\n`.replaceAll('\r\n', '\n'),
  {
    isLast: true,
  },
);
addText('CRLF in front', ok, `\r\n${start}${body}`);
addText('Proxy-Connection', ok, `${start}Proxy-Connection: close\r\n${body}`);
addText('an underscore in a name', ok, `${start}DCLK_imp: v7;x;1-0;0;0/0;~okv=;dcmt=text/xml\r\n${body}`);
addText(
  'names of dots and underscores',
  ok,
  `${start}.et-Cookie: a=1\r\n_eep-Alive: timeout=45\r\n_onnection: Keep-Alive\r\n${body}`,
);
addText('an empty value', ok, `${start}Pragma: \r\n${body}`);
addText('blanks around the length', ok, `${start}Content-Length:  2  \r\n\r\nok`);
addText('a tab before the length', ok, `${start}Content-Length:\t2\r\n\r\nok`);
addText('a tab behind the length', 'refused', `${start}Content-Length: 2\t\r\n\r\nok`);
addText(
  'another name that begins as the length',
  { status: 200, body: 'OK' },
  `${start}Content-Length-X: 0\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nOK\r\n0\r\n\r\n`,
);

// Where they end.
const other = `HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nEVIL`;
const oldStart = start.replace('1.1', '1.0');
addText('HTTP/1.0 that ends with the connection', ok, `${oldStart}Connection: keep-alive\r\n\r\nok`, { isLast: true });
addText('HTTP/1.0 with a length', ok, `${oldStart}Connection: keep-alive\r\n${body}`);
// RFC 9112 §6.1 calls that framing faulty, and the parser does not show the version; nobody reads it in another way.
const oldChunks = 'Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n';
addText('HTTP/1.0 with a coding', ok, `${oldStart}${oldChunks}`);
addText('HTTP/1.0 with a coding, kept', ok, `${oldStart}Connection: keep-alive\r\n${oldChunks}`);
addText('no framing, an empty body', { status: 404, body: '' }, `${start.replace('200 OK', '404 Not Found')}\r\n`, {
  isLast: true,
});
addText(
  'no framing, a body like an answer',
  { status: 200, body: 'HTTP/1.1 200 OK\r\n' },
  `${start}\r\nHTTP/1.1 200 OK\r\n`,
  { isLast: true },
);
addText(
  'a length that takes the next head for body, and closed',
  'refused',
  `${start}Content-Length: 123\r\n\r\n${whole}\r\n`,
  { isLast: true },
);
addText('close, and more than its length', ok, `${start}Connection: close\r\n${body}EXTRA`);
for (const version of ['1.0', '1.1']) {
  addText(
    `another answer behind 204 in HTTP/${version}`,
    { status: 204, body: '' },
    `HTTP/${version} 204 No content\r\nlimpet-request: ID\r\nConnection: keep-alive\r\n\r\n${other}`,
  );
}
addText(
  'another answer behind 204 and close',
  { status: 204, body: '' },
  `HTTP/1.1 204 No content\r\nlimpet-request: ID\r\nConnection: close\r\n\r\n${other}`,
);
addText(
  'another answer behind 304 with a length',
  { status: 304, body: '' },
  `HTTP/1.1 304 Not Modified\r\nlimpet-request: ID\r\nContent-Length: 10\r\n\r\n${other}`,
);
addText(
  'another answer behind 304 with a coding',
  { status: 304, body: '' },
  `HTTP/1.1 304 Not Modified\r\nlimpet-request: ID\r\nTransfer-Encoding: chunked\r\n\r\n${other}`,
);
addText('two more answers behind the body', ok, `${start}${body}${other}${other.replace('200 OK', '202 Accepted')}`);
addText(
  '103 before the answer',
  ok,
  `HTTP/1.1 103 Early Hints\r\nLink: </styles.css>; rel=preload; as=style\r\n\r\n${start}${body}`,
);
addText('three 102 before the answer', ok, `${'HTTP/1.1 102 Processing\r\n\r\n'.repeat(3)}${start}${body}`);
addText('ten thousand 102 before the answer', ok, `${'HTTP/1.1 102 Processing\r\n\r\n'.repeat(10_000)}${start}${body}`);
addText(
  '421 of the app, and no verdict',
  { status: 421, body: 'ok' },
  `${start.replace('200 OK', '421 Misdirected Request')}${body}`,
);
addText(
  '100 before a 404',
  { status: 404, body: 'ok' },
  `HTTP/1.1 100 Continue\r\n\r\n${start.replace('200 OK', '404 Not Found')}${body}`,
);
for (const [name, framing] of [
  ['a length', 'Content-Length: 2\r\n\r\nok'],
  ['a coding', 'Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n'],
  ['no framing', '\r\nok'],
] as const) {
  const upgrade = `limpet-request: ID\r\nConnection: upgrade\r\nUpgrade: h2c\r\n${framing}`;
  addText(`200 that names h2c, with ${name}`, ok, `HTTP/1.1 200 OK\r\n${upgrade}`, { isLast: name === 'no framing' });
  addText(
    `101 to h2c that nobody asked for, with ${name}`,
    'refused',
    `HTTP/1.1 101 Switching Protocols\r\n${upgrade}EVIL`,
  );
}

// Chunks.
for (const coding of [
  'chunked, deflate',
  'chunked\r\nTransfer-Encoding: identity',
  'chunkedchunked',
  'chunked\r\n  abc',
]) {
  addText(
    `coding ${coding.replace('\r\n', ', ')}`,
    'refused',
    `${start}Transfer-Encoding: ${coding}\r\n\r\n2\r\nOK\r\n0\r\n\r\n`,
    { isLast: true },
  );
}
addText('a space behind a chunk size', 'cut', `${begun}2  \r\nok\r\n0  \r\n\r\n`);
addText('a chunk extension without a semicolon', 'cut', `${begun}2 erfrferferf\r\naa\r\n0 rrrr\r\n\r\n`);
addText('a semicolon without a chunk extension', 'cut', `${begun}2;\r\naa\r\n0\r\n\r\n`);
addText('a quote without its end in a chunk extension', 'cut', `${begun}5;a="abc";b="def; ghi\r\nhello\r\n0\r\n\r\n`);
addText(
  'chunk extensions',
  { status: 200, body: 'abchello' },
  `${begun}5;ilovew3;b=c;q="I love; extensions";blah\r\nhello\r\n0;x\r\n\r\n`,
);

export const badResponses: readonly BadResponse[] = kinds;

/** What only a reader of the whole head can see: served by the careful lane, refused by the fast one. */
export const hiddenByParser: ReadonlySet<string> = new Set([
  ...['HTTP/0.9', 'HTTP/2.0', 'RTSP/1.1', 'ICE/1.1'].map((version) => `version ${version}`),
  'two CRs behind the status line',
  'CRLF in front',
]);
