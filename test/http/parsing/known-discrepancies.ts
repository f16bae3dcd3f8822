import { C, type CourseRow, G, P, refuses, serves, waits } from './corpus.ts';

/**
 * Inputs by which http-garden has found servers and proxies to disagree, each by what it is about. The names begin with
 * the numbers in that list (TROPHIES.md): `s` of servers, `t` of transducers. Where an input there has no Host, it has one
 * here, so that it is not refused for that.
 */

const bad = refuses(400);
const second = `${G}\r\n`;
const evil = 'GET /evil HTTP/1.1\r\nHost: a\r\n\r\n';
/** All that is no token character, but for what ends a line. */
const noToken = `${String.fromCharCode(...Array.from({ length: 32 }, (_, at) => at).filter((at) => at !== 10 && at !== 13))} "(),/;<=>?@[/]{}`;

export const knownDiscrepancies: readonly CourseRow[] = [
  // Lengths.
  ['s3 space before the colon', `${G}Content-Length : ${second.length}\r\n\r\n${second}`, bad],
  ['s4 tab before the first name', `GET / HTTP/1.1\r\n\tContent-Length: 1\r\nHost: a\r\n\r\nX`, bad],
  ['s10 plus and underscore in a length', `${G}Content-Length: +1_0\r\n\r\n0123456789`, bad],
  ['s16 t5 empty length', `${G}Content-Length: \r\n\r\n`, bad],
  ['s20 length with x85 behind its name', `${G}Content-Length\x85: 10\r\n\r\n0123456789`, bad],
  ['s23 lengths 1 and 0', `${G}Content-Length: 1\r\nContent-Length: 0\r\n\r\nZ`, bad],
  ['s26 negative length', `${G}Content-Length: -48\r\n\r\n`, bad],
  ['s28 length without a colon', `${G}Content-Length 10\r\n\r\n0123456789`, bad],
  ['s29 length with a letter behind', `${G}Content-Length: 1Z\r\n\r\nZ`, bad],
  ['s32 length 010 is ten: two bytes are missing', `${G}Content-Length: 010\r\n\r\n01234567`, waits(0)],
  ['s32 length 010 is ten: and a second request', `${G}Content-Length: 010\r\n\r\n0123456789${second}`, serves(2)],
  ['s33 lengths 0 and 1', `${G}Content-Length: 0\r\nContent-Length: 1\r\n\r\nZ`, bad],
  ['s38 empty length and a second request', `${G}Content-Length: \r\n\r\n${second}`, bad],
  [
    's42 t11 an empty length and one that hides a request',
    `${G}Content-Length: \r\nContent-Length: ${evil.length}\r\n\r\n${evil}`,
    bad,
  ],
  [
    's48 a request in the body of the second of two',
    `${P}Content-Length: 0\r\n\r\n${P}Content-Length: ${evil.length}\r\n\r\n${evil}`,
    serves(2),
  ],
  ['t1 hexadecimal length', `${P}Content-Length: 0x10\r\n\r\nZ`, bad],
  ['t21 GET with a body', `${G}Content-Length: 10\r\n\r\n1234567890`, serves(1)],
  ['t22 lengths 0 and of a request', `${P}Content-Length: 0\r\nContent-Length: ${evil.length}\r\n\r\n${evil}`, bad],

  // Codings.
  ['s11 t25 chunked on two lines', `${P}Transfer-Encoding: chunked\r\n${C.slice(P.length)}1\r\nZ\r\n0\r\n\r\n`, bad],
  ['s12 chunked between xa0', `${P}Transfer-Encoding: \xa0chunked\xa0\r\n\r\n0\r\n\r\n`, bad],
  [
    's21 t18 comma before chunked, and a length',
    `${G}Transfer-Encoding: ,chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n`,
    bad,
  ],
  ['s37 a name over two lines', `${P}Transfer-\r\nEncoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n`, bad],
  ['s44 unknown coding', `${P}Transfer-Encoding: blegh\r\n\r\n1\r\nZ\r\n0\r\n\r\n`, bad],
  ['s46 chunked between xff', `${P}Transfer-Encoding: \xffchunked\xff\r\n\r\n1\r\nZ\r\n0\r\n\r\n`, bad],
  ['s46 Host between xff', 'POST / HTTP/1.1\r\nHost: \xffa\xff\r\n\r\n', bad],
  ['t9 comma before chunked', `${P}Transfer-Encoding: ,chunked\r\n\r\n0\r\n\r\n`, bad],
  [
    't15 comma before chunked, a length, close',
    `${G}Transfer-Encoding: ,chunked\r\nContent-Length: 5\r\nConnection: close\r\n\r\n0r\n\r\n`,
    bad,
  ],
  ['t23 a length and a coding', `${P}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`, bad],

  // Chunks.
  ['s1 s22 underscore in a chunk size', `${C}0_2e\r\n\r\n${G}Content-Length: 5\r\n\r\n0\r\n\r\n`, bad],
  ['s17 no chunk size', `${C}\r\n\r\n`, bad],
  ['s25 no chunk yet', C, waits(0)],
  ['s25 chunk size with plus', `${C}+1\r\nZ\r\n0\r\n\r\n`, bad],
  [
    's31 chunk size ended by CR and any byte',
    `${C}5\r\r;ABCD\r\n34\r\nE\r\n0\r\n\r\n${G}Content-Length: 5\r\n\r\n0\r\n\r\n`,
    bad,
  ],
  ['s36 two CRs in a chunk extension', `${C}41;a=b\r\r${'X'.repeat(0x41)}\r\n0\r\n\r\n${evil}`, bad],
  ['s39 a trailer like a request line', `${C}0\r\nX:POST / HTTP/1.1\r\n\r\n`, serves(1)],
  ['s47 a chunk size of words, and a second request', `${C}INVALID!!!\r\n${second}`, bad],
  ['t2 chunk sizes of letters', `${C}Z\r\nZZ\r\nZZZ\r\n\r\n`, bad],
  ['t3 two CRs before a chunk extension', `${C}2\r\r;a\r\n02\r\n41\r\n0\r\n\r\n${evil}`, bad],
  ['t4 chunk size ended by CR', `${C.replace('/ ', '/  ')}1\r0\n`, bad],
  ['t7 words behind a chunk size', `${C}1these-bytes-never-get-validated\r\nZ\r\n0\r\n\r\n`, bad],
  ['t13 chunk ended by LF', `${C}a\r\n0123456789\n0\r\n\r\n`, bad],
  ['t17 empty line before the last chunk', `${C}17\r\n0\r\n\r\nGET / HTTP/1.1\r\n\r\n\r\n\r\n0\r\n\r\n`, bad],
  ['t19 minus and 0x in a chunk size', `${C}-0x0\r\n\r\n`, bad],
  ['t19 0x in a chunk size', `${C}0x0\r\n\r\n`, bad],
  ['t24 blanks before a chunk size', `${C}           0\r\n\r\n`, bad],

  // Lines.
  ['s2 NUL and CR in a value', `${G}Header: v\0\ralue\r\n\r\n`, bad],
  ['s8 xef in a name', `${G}\xefoo: bar\r\n\r\n`, bad],
  ['s13 CR as the end of a line', `${G}Visible: :/\rSmuggled: :)\r\n\r\n`, bad],
  ['s14 a name of what no token has', `${G}${noToken}: x\r\n\r\n`, bad],
  ['s18 empty name', 'GET / HTTP/1.1\r\n: ignored\r\nHost: a\r\n\r\n', bad],
  ['s19 LFs before a value', `${G}Useless:\n\n${second}`, bad],
  ['s27 no name and no value', `${G}:\r\nI: am chopped off\r\n\r\n`, bad],
  ['s30 head ended by CR and any byte', `${G}\rZGET /evil: HTTP/1.1\r\nHost: a\r\n\r\n`, bad],
  ['s34 CR in a value', `${G}Header: va\rlue\r\n\r\n`, bad],
  ['s35 NUL within a value', `${G}Test: test\0dropped\r\nConnection: close\r\n\r\n`, bad],
  ['s41 x85 and xa0 around a value stay', `${G}User: \x85admin\xa0\r\n\r\n`, serves(1)],
  ['s43 NUL at the end of a value', `${G}Evil: evil\0\r\n\r\n`, bad],
  ['t6 x85 in a name', `${G}Header\x85: value\r\n\r\n`, bad],
  ['t10 several CRs in a value', `${G}Invalid-Header: this\rvalue\ris\rinvalid\r\n\r\n`, bad],
  ['t12 NUL in Host', 'GET / HTTP/1.1\r\nHost: example.com\0.example.org\r\n\r\n', bad],
  ['t14 LF in a name', `${G}Te\nst: test\r\nConnection: close\r\n\r\n`, bad],
  ['t16 LF everywhere', 'GET / HTTP/1.1\nHost: a\nConnection: close\n\n', bad],
  ['t20 a name with NUL and no colon', `${G}a:b\r\nc\0\r\n\r\n`, bad],

  // Request lines and what follows.
  ['s5 version 1.32', 'GET /test HTTP/1.32\r\nHost: a\r\n\r\n', bad],
  ['s6 method of what no token has', 'G=":<>(e),[T];?" /get HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['s7 target !', 'GET ! HTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['s9 LF before the version', 'GET /\nHTTP/1.1\r\nHost: a\r\n\r\n', bad],
  ['s15 CRs in the version', 'GET / HTTP/\r\r1.1\r\nHost: a\r\n\r\n', bad],
  ['s24 version above 2^8 and 2^32', 'GET / HTTP/4294967295.255\r\nHost: a\r\n\r\n', bad],
  ['s40 NUL as the method, dots in the version', '\0 / HTTP/............0596.7407.\r\nHost: a\r\n\r\n', bad],
  ['s45 garbage behind close', `${G}Connection: close\r\n\r\nInvalid\r\n\r\n`, serves(1)],
  ['garbage behind the last chunk', `${C}1\r\nZ\r\n0\r\n\r\n\0`, { served: 1, rest: [400] }],
];
