import { C, type CourseRow, G, P, refuses, serves, waits } from './corpus.ts';

/**
 * What the fixtures of llhttp (test/request/) try, each distinct input once; what differs there by a lenient mode only is
 * one row here, with what the RFCs ask for. The names begin with the file there. Where an input has no Host it has one
 * here, and where a body is missing that is not the point it is there.
 */

const bad = refuses(400);
const put = (...lines: readonly string[]): string =>
  `PUT /url HTTP/1.1\r\n${['Host: a', ...lines, '', ''].join('\r\n')}`;
const U = put('Transfer-Encoding: chunked');
const world = '5\r\nWorld\r\n0\r\n\r\n';
const form = `${P}Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 4\r\n`;
const oldKeys =
  'Sec-WebSocket-Key2: 12998 5 Y3 1  .P00\r\nUpgrade: WebSocket\r\nSec-WebSocket-Key1: 4 @1  46546xW%0l 1 5\r\n\r\nHot diggity dogg';
const coded = (coding: string): string => `${P}Transfer-Encoding: ${coding}\r\n\r\n`;

const connection: readonly CourseRow[] = [
  ['connection: keep-alive', put('Connection: keep-alive'), serves(1)],
  ['connection: keep-alive, twice', put('Connection: keep-alive').repeat(2), serves(2)],
  ['connection: behind HTTP/1.0', `PUT /url HTTP/1.0\r\n\r\n${put()}`, serves(1)],
  ['connection: behind HTTP/1.0 with length 0', `PUT /url HTTP/1.0\r\nContent-Length: 0\r\n\r\n${U}`, serves(1)],
  ['connection: CRLF behind a body, half a request', `${form}\r\nq=42\r\nGET / HTTP/1.1\r\n`, waits(1)],
  ['connection: CR for the hyphen', put('Connection: keep\ralive'), bad],
  ['connection: close', put('Connection: close'), serves(1)],
  ['connection: close and a tab', put('Connection: close\t'), serves(1)],
  ['connection: half a request behind close', `${form}Connection: close\r\n\r\nq=42\r\nGET / HTTP/1.1\r\n`, serves(1)],
  [
    'connection: half a request behind close, tab',
    `${form}Connection: close\t\r\n\r\nq=42\r\nGET / HTTP/1.1\r\n`,
    serves(1),
  ],
  ['connection: many members', put('Connection: close, token, upgrade, token, keep-alive'), serves(1)],
  ['connection: folded members', `${G}Connection: Something,\r\n Upgrade, ,Keep-Alive\r\n${oldKeys}`, bad],
  [
    'connection: members, upgrade without a key',
    `${G}Connection: keep-alive, upgrade\r\nUpgrade: WebSocket\r\n\r\nHot diggity dogg`,
    bad,
  ],
  [
    'connection: blank, CRLF, blank',
    `${G}Connection: keep-alive, \r\n upgrade\r\nUpgrade: WebSocket\r\n\r\nHot diggity dogg`,
    bad,
  ],
  [
    'connection: space before the colon',
    `${put('Connection : upgrade', 'Content-Length: 4', 'Upgrade: ws')}abcdefgh`,
    bad,
  ],
  ['connection: upgrade to ws', put('Connection: upgrade', 'Upgrade: ws'), serves(1)],
  [
    'connection: upgrade to ws with a body',
    `${put('Connection: upgrade', 'Content-Length: 4', 'Upgrade: ws')}abcdefgh`,
    serves(1),
  ],
  [
    'connection: upgrade with keys of a draft',
    `${G}Connection: Upgrade\r\nOrigin: http://example.com\r\n${oldKeys}`,
    bad,
  ],
  [
    'connection: POST that upgrades to HTTP/2.0',
    `${P}Connection: Upgrade\r\nUpgrade: HTTP/2.0\r\nContent-Length: 15\r\n\r\nsweet post bodyHot diggity dogg`,
    serves(1),
  ],
];

const length: readonly CourseRow[] = [
  ['length: zeros in front', `${put('Content-Length: 003')}abc`, serves(1)],
  ['length: zeros in front, a line behind', `${put('Content-Length: 003', 'Ohai: world')}abc`, serves(1)],
  ['length: 10^21', put('Content-Length: 1000000000000000000000'), bad],
  ['length: two', put('Content-Length: 1', 'Content-Length: 2'), bad],
  ['length: and identity', put('Content-Length: 1', 'Transfer-Encoding: identity'), bad],
  [
    'length: space before the colon, upgrade',
    `${put('Connection: upgrade', 'Content-Length : 4', 'Upgrade: ws')}abcdefgh`,
    bad,
  ],
  ['length: GET in HTTP/1.0', 'GET /hello HTTP/1.0\r\nconTENT-Length: 5\r\n\r\nHELLO', serves(1)],
  ['length: blanks around', `${P}Content-Length:  42 \r\n\r\n${'x'.repeat(42)}`, serves(1)],
  ['length: tabs around', `${P}Content-Length:\t42\t  \r\n\r\n${'x'.repeat(42)}`, serves(1)],
  ['length: a tab before', `${P}Content-Length:\t42\r\n\r\n${'x'.repeat(42)}`, serves(1)],
  ['length: blanks around, no body yet', `${P}Content-Length:  42 \r\n\r\n`, waits(0)],
  ['length: 4 2', `${P}Content-Length: 4 2\r\n\r\n`, bad],
  ['length: 13 37', `${P}Content-Length: 13 37\r\n\r\n`, bad],
  ['length: empty', `${P}Content-Length:\r\n\r\n`, bad],
  ['length: CR for the hyphen', `${put('Content\rLength: 003')}abc`, bad],
  ['length: what follows is body', `${put('Content-Length: 123')}${P}Content-Length: 456\r\n\r\n`, waits(0)],
  ['length: CR instead of the empty line', `PUT /url HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\rabc`, bad],
];

const unfinished: readonly CourseRow[] = [
  ['finish: GET', `${G}\r\n`, serves(1)],
  ['finish: no body yet', put('Content-Length: 100'), waits(0)],
  ['finish: within a name', 'PUT / HTTP/1.1\r\nHost: a\r\nContent-Leng', waits(0)],
];

const invalid: readonly CourseRow[] = [
  ['invalid: ICE', 'GET /music/sweet/music ICE/1.0\r\nHost: a\r\n\r\n', bad],
  ['invalid: IHTTP', 'GET /music/sweet/music IHTTP/1.0\r\nHost: a\r\n\r\n', bad],
  ['invalid: RTSP', 'PUT /music/sweet/music RTSP/1.0\r\nHost: a\r\n\r\n', bad],
  ['invalid: a method of RTSP', 'ANNOUNCE /music/sweet/music HTTP/1.0\r\nHost: a\r\n\r\n', bad],
  ['invalid: CR between lines', `${G}Foo: 1\rBar: 2\r\n\r\n`, bad],
  ['invalid: LF before the coding', `${P}x:x\nTransfer-Encoding: chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`, bad],
  [
    'invalid: CR and a letter for the empty line',
    `${G}Connection: close\r\n\rZGET /evil: HTTP/1.1\r\nHost: a\r\n\r\n`,
    bad,
  ],
  [
    'invalid: empty value, CR, the coding',
    `${P}Connection: Close\r\nx:\rTransfer-Encoding: chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`,
    bad,
  ],
  ['invalid: empty value, LF, the coding', `${P}x:\nTransfer-Encoding: chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`, bad],
  ['invalid: @ in a name', `${G}Fo@: Failure\r\n\r\n`, bad],
  ['invalid: x01 and tab in a name', `${G}Foo\x01\test: Bar\r\n\r\n`, bad],
  ['invalid: empty name', `${G}: Bar\r\n\r\n`, bad],
  ['invalid: unknown method', 'MKCOLA / HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['invalid: a name on a line of its own', `${G}name\r\n : value\r\n\r\n`, bad],
  ['invalid: CR and ESC in Connection', `${G}Connection\r\x1b\x35\xd5eep-Alive\r\nAccept-Encoding: gzip\r\n\r\n`, bad],
  ['invalid: CR and ESC in a name', `${G}X-Some-Header\r\x1b\x35\xd5eep-Alive\r\nAccept-Encoding: gzip\r\n\r\n`, bad],
  [
    'invalid: LF before the length',
    `${G}Dummy: x\nContent-Length: 23\r\n\r\nGET / HTTP/1.1\r\nDummy: GET /admin HTTP/1.1\r\nHost: a\r\n\r\n`,
    bad,
  ],
  ['invalid: version 5.6', 'GET / HTTP/5.6\r\nHost: a\r\n\r\n', bad],
  ['invalid: space before the first line', 'GET / HTTP/1.1\r\n Host: foo\r\n\r\n', bad],
  [
    'invalid: LF at most lines',
    'POST / HTTP/1.1\nHost: a\nTransfer-Encoding: chunked\nTrailer: Baz\r\nFoo: abc\n\n1\nA\n1;abc\nB\n0\n\nBaz: ghi\n\n',
    bad,
  ],
  [
    'invalid: space before the length',
    `${P}Foo: bar\r\n Content-Length: 38\r\n\r\nGET /bye HTTP/1.1\r\nHost: a\r\n\r\n`,
    bad,
  ],
  ['value: form feed', `${G}Header1: \f\r\n\r\n`, bad],
  ['value: form feed within', `${G}Header1: hello\fworld\r\n\r\n`, bad],
  [
    'value: form feed in a second request',
    `${G}Header1: Okay\r\n\r\n\r\n${G}Header1: \f\r\n\r\n`,
    { served: 1, rest: [400] },
  ],
];

const query = 'select surname, givenname, email limit 10';
const methods: readonly CourseRow[] = [
  ...['REPORT', 'PURGE', 'SEARCH', 'UNLINK', 'SOURCE', 'HEAD'].map(
    (method): CourseRow => [`method: ${method}`, `${method} /test HTTP/1.1\r\nHost: a\r\n\r\n`, serves(1)],
  ),
  [
    'method: LINK, two Link lines',
    'LINK /my_dog.jpg HTTP/1.1\r\nHost: a\r\nLink: <http://a/joe>; rel="tag"\r\nLink: <http://a/sally>; rel="tag"\r\n\r\n',
    serves(1),
  ],
  [
    'method: PATCH',
    'PATCH /file.txt HTTP/1.1\r\nHost: a\r\nContent-Type: application/example\r\nIf-Match: "e0023aa4e"\r\nContent-Length: 10\r\n\r\ncccccccccc',
    serves(1),
  ],
  [
    'method: QUERY',
    `QUERY /contacts HTTP/1.1\r\nHost: a\r\nContent-Type: example/query\r\nAccept: text/csv\r\nContent-Length: ${query.length}\r\n\r\n${query}`,
    serves(1),
  ],
  [
    'method: CONNECT, data behind',
    'CONNECT 0-home0.example.com:443 HTTP/1.0\r\nProxy-authorization: basic aGVsbG86d29ybGQ=\r\n\r\nsome data\r\nand yet even more data',
    refuses(405),
  ],
  [
    'method: CONNECT in capitals',
    'CONNECT HOME0.EXAMPLE.COM:443 HTTP/1.0\r\nUser-agent: Mozilla/1.1N\r\n\r\n',
    refuses(405),
  ],
  [
    'method: CONNECT with a body',
    'CONNECT foo.example.com:443 HTTP/1.0\r\nContent-Length: 10\r\n\r\nblarfcicle"',
    refuses(405),
  ],
  [
    'method: M-SEARCH *',
    'M-SEARCH * HTTP/1.1\r\nHOST: 239.255.255.250:1900\r\nMAN: "ssdp:discover"\r\nST: "ssdp:all"\r\n\r\n',
    bad,
  ],
  // Node's parser tells nobody that these do not say HTTP; see the strict reader.
  ['method: SOURCE of ICE', 'SOURCE /music/sweet/music ICE/1.0\r\nHost: a\r\n\r\n', serves(1)],
  ['method: OPTIONS of RTSP', 'OPTIONS /music/sweet/music RTSP/1.0\r\nHost: a\r\n\r\n', serves(1)],
  ['method: POST of RTSP', `${C.replace('HTTP', 'RTSP')}${world}`, serves(1)],
  ['method: PUT of RTSP', 'PUT /music/sweet/music RTSP/1.1\r\nHost: a\r\n\r\n', bad],
  ['method: PLAY of RTSP', 'PLAY /music/sweet/music RTSP/1.1\r\nHost: a\r\n\r\n', bad],
  ['method: ANNOUNCE of RTSP', 'ANNOUNCE /music/sweet/music RTSP/1.0\r\nHost: a\r\n\r\n', bad],
  ['method: PRI in HTTP/1.1', 'PRI * HTTP/1.1\r\nHost: a\r\n\r\nSM\r\n\r\n', bad],
];

const pausing: readonly CourseRow[] = [
  ['pausing: a length', `${P}Content-Length: 3\r\n\r\nabc`, serves(1)],
  ['pausing: chunks', `${U}a\r\n0123456789\r\n0\r\n\r\n`, serves(1)],
  ['pausing: an extension', `${U}a;foo=bar\r\n0123456789\r\n0\r\n\r\n`, serves(1)],
  [
    'pipelining: three bodies',
    `${P}Content-Length: 3\r\n\r\nAAA${put('Content-Length: 4')}BBBBPATCH /ccc HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nCCCC`,
    waits(2),
  ],
  [
    'pipelining: three whole bodies',
    `${P}Content-Length: 3\r\n\r\nAAA${put('Content-Length: 4')}BBBBPATCH /ccc HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nCCCC`,
    serves(3),
  ],
];

const folded =
  'Line1:   abc\r\n\tdef\r\n ghi\r\n\t\tjkl\r\n  mno \r\n\t \tqrs\r\nLine2: \t line2\t\r\nLine3:\r\n line3\r\nLine4: \r\n \r\nConnection:\r\n close\r\n\r\n';
const sample: readonly CourseRow[] = [
  [
    'sample: tab and blank before a value',
    'OPTIONS /url HTTP/1.1\r\nHost: a\r\nHeader1: Value1\r\nHeader2:\t Value2\r\n\r\n',
    serves(1),
  ],
  [
    'sample: curl',
    `${G}User-Agent: curl/7.18.0 (i486-pc-linux-gnu) libcurl/7.18.0 OpenSSL/0.9.8g\r\nAccept: */*\r\n\r\n`,
    serves(1),
  ],
  ['sample: = in Host', 'GET /test HTTP/1.1\r\nHost: 0.0.0.0=5000\r\nAccept: */*\r\n\r\n', bad],
  [
    'sample: Firefox 3, Keep-Alive: 300',
    `${G}Accept-Charset: ISO-8859-1,utf-8;q=0.7,*;q=0.7\r\nKeep-Alive: 300\r\nConnection: keep-alive\r\n\r\n`,
    serves(1),
  ],
  ['sample: no blank before a value', `${G}aaaaaaaaaaaaa:++++++++++\r\n\r\n`, serves(1)],
  ['sample: no lines in HTTP/1.1', 'GET /get_no_headers_no_body/world HTTP/1.1\r\n\r\n', bad],
  [
    'sample: ab',
    'GET /test HTTP/1.0\r\nHost: 0.0.0.0:5000\r\nUser-Agent: ApacheBench/2.3\r\nAccept: */*\r\n\r\n',
    serves(1),
  ],
  ['sample: CRLF in front', `\r\n${G}Header1: Value1\r\n\r\n`, serves(1)],
  ['sample: no version', 'GET /\r\n\r\n', refuses(505)],
  ['sample: folded lines', `${G}${folded}`, bad],
  ['sample: folded lines with LF', `${G}${folded}`.replaceAll('\r\n', '\n'), bad],
  ['sample: CR behind the request line', 'GET / HTTP/1.1\rLine: 1\r\nHost: a\r\n\r\n', bad],
  ['sample: UTF-8 in a value', `${G}Test: D\xc3\xbcsseldorf\r\n\r\n`, serves(1)],
  ['sample: xff in a value', `${G}Header1: Value1\r\nHeader2: \xffValue2\r\n\r\n`, serves(1)],
  [
    'sample: a certificate over many lines',
    `${G}X-SSL-Nonsense:   -----BEGIN CERTIFICATE-----\r\n${'\tMIIFbTCCBFWgAwIBAgICH4cwDQYJKoZIhvcNAQEF\r\n'.repeat(9)}\t-----END CERTIFICATE-----\r\n\r\n`,
    bad,
  ],
];

const coding: readonly CourseRow[] = [
  ['coding: no chunk yet', U, waits(0)],
  ['coding: size a', `${U}a\r\n0123456789\r\n0\r\n\r\n`, serves(1)],
  ['coding: size A', `${U}A\r\n0123456789\r\n0\r\n\r\n`, serves(1)],
  ['coding: size 1e', `${C}1e\r\nall your base are belong to us\r\n0\r\n\r\n`, serves(1)],
  ['coding: last chunk 000', `${C}5\r\nhello\r\n6\r\n world\r\n000\r\n\r\n`, serves(1)],
  ['coding: trailers', `${C}5\r\nhello\r\n6\r\n world\r\n0\r\nVary: *\r\nContent-Type: text/plain\r\n\r\n`, serves(1)],
  [
    'coding: extensions',
    `${C}5;ilovew3;somuchlove=aretheseparametersfor;another=withvalue\r\nhello\r\n6;blahblah;blah\r\n world\r\n0\r\n\r\n`,
    serves(1),
  ],
  ['coding: extension without a semicolon', `${C}2 erfrferferf\r\naa\r\n0 rrrr\r\n\r\n`, bad],
  ['coding: semicolon without an extension', `${C}2;\r\naa\r\n0\r\n\r\n`, bad],
  [
    'coding: quoted extensions',
    `${C}5;ilovew3="I \\"love\\"; \\\\extensions\\\\";somuchlove="aretheseparametersfor";blah;foo=bar\r\nhello\r\n0\r\n\r\n`,
    serves(1),
  ],
  [
    'coding: a quote without its end',
    `${C}5;ilovew3="abc";somuchlove="def; ghi\r\nhello\r\n6;blahblah;blah\r\n world\r\n0\r\n\r\n`,
    bad,
  ],
  ...[
    'pigeons',
    'chunked, deflate',
    'chunked\r\nTransfer-Encoding: deflate',
    'deflate, chunked',
    'deflate\r\nTransfer-Encoding: chunked',
    'chunkedchunked',
  ].map(
    (name): CourseRow => [`coding: ${name.replace('\r\nTransfer-Encoding:', ' and')}`, `${coded(name)}${world}`, bad],
  ),
  ['coding: identity and a length', `${P}Transfer-Encoding: identity\r\nContent-Length: 5\r\n\r\nWorld`, bad],
  [
    'coding: a length and three empty codings',
    `${P}Content-Length: 10\r\n${'Transfer-Encoding:\r\n'.repeat(3)}\r\n2\r\nAA\r\n0\r\n`,
    bad,
  ],
  ['coding: no last chunk', `${U}3\r\nfoo\r\n\r\n`, bad],
  ['coding: LF and blanks behind a size', `${U}3 \n  \r\nfoo\r\n\r\n`, bad],
  ['coding: folded', `${P}Transfer-Encoding: chunked\r\n  abc\r\n\r\n${world}`, bad],
  [
    'coding: CRs behind a size, blanks behind values',
    `${G}Connection: close \r\nTransfer-Encoding: chunked \r\n\r\n5\r\r;ABCD\r\n34\r\nE\r\n0\r\n\r\nGET / HTTP/1.1 \r\nHost: a\r\nContent-Length: 5\r\n\r\n0\r\n\r\n`,
    bad,
  ],
  ['coding: CRs behind another size', `${C}6\r\r;ABCD\r\n33\r\nE\r\n0\r\n\r\n${G}Content-Length: 5\r\n0\r\n\r\n`, bad],
  [
    'coding: no CRLF behind a chunk',
    `${G}Connection: close \r\nTransfer-Encoding: chunked \r\n\r\n5\r\nABCDE0\r\n\r\n`,
    bad,
  ],
  ['coding: space behind a size', `${U}a \r\n0123456789\r\n0\r\n\r\n`, bad],
];

const targets: readonly CourseRow[] = [
  ...[
    '/with_"lovely"_quotes?foo=\\"bar\\"',
    '/test.cgi?foo=bar?baz',
    'http://example.org?hail=all',
    'http://example.org:1234?hail=all',
    '/test.cgi?query=|',
    'http://example.org:1234',
  ].map((target): CourseRow => [`target: ${target}`, `GET ${target} HTTP/1.1\r\nHost: a\r\n\r\n`, serves(1)]),
  ['target: UTF-8', 'GET /\xce\xb4\xc2\xb6/\xce\xb4t/pope?q=1 HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['target: fragment', 'GET /forums/1/topics/2375?page=1#posts-17408 HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  [
    'target: CONNECT, underscore',
    'CONNECT home_0.example.com:443 HTTP/1.0\r\nUser-agent: Mozilla/1.1N\r\n\r\n',
    refuses(405),
  ],
  ['target: a user and a password', 'GET http://a%12:b!&*$@example.org:1234/toto HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['target: a space', 'GET /foo bar/ HTTP/1.1\r\nHost: a\r\n\r\n', bad],
];

export const parserFixtures: readonly CourseRow[] = [
  ...[...connection, ...length, ...unfinished, ...invalid, ...methods],
  ...[...pausing, ...sample, ...coding, ...targets],
];
