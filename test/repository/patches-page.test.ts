import { describe, expect, test } from 'vitest';
import { readSource } from './source-text.ts';
import { readTree, repositoryRoot } from './tree.ts';

const files = readTree(repositoryRoot);
const page = files.find(({ path }) => path === 'packages/worker/PATCHES.md')?.text ?? '';
const rows = [...page.matchAll(/^\| `(.+?)` \|.*\| `(.+)` \|$/gm)].map(([text, file, testFile = '']) => ({
  text,
  file: `packages/${file}`,
  testFile,
}));

const sources = files.filter(
  ({ path }) => /^packages\/(?!dashboard|demo)[\w-]+\/src\/.*\.ts$/.test(path) && !path.includes('.test'),
);

/** The code without comments. Of its strings, only single words remain, which may name a field or an event. */
function codeOf(text: string): string {
  const { code, strings } = readSource(text);
  return code.replaceAll(/"(\d+)"/g, (_, at) => `'${/^\w+$/.exec(strings[Number(at)] ?? '')?.[0] ?? ''}'`);
}

/** The forms in which code replaces what it does not own. A patch in another form has to be listed by its author. */
const signs: readonly RegExp[] = [
  /\bprototype\.\w+ = /,
  /\b(?:process|cluster|fs|net|http|server|socket|stream|session|emitter|req|res|request|response)\.(?:emit|on|end|write|writeHead|push|destroy|listen|close|send|exit|fork|packet) = /,
  /\b(?:Object\.(?:assign|definePropert\w+)|Reflect\.set)\((?:fs|process|server|socket|stream|module|owner|(?:\w+\.)?prototype)\b/,
  /getOwnPropertySymbols\(\w+\)\.find/,
  /\bsyncBuiltinESMExports\(/,
  /\bserver\.removeAllListeners\(|\btakeListeners\(|\bsocket\.listeners\('data'\)/,
];

/** The forms in which code uses a private or undocumented name, which is the first group. */
const nameSigns: readonly RegExp[] = [
  /[\w)?]\.(_[a-z]\w+)/g,
  /(?:Reflect\.\w+|Object\.(?:defineProperty|hasOwn))\([^,]+,\s*'(_[a-z]\w+)'/g,
  /(?:\.(?:on|once|off|emit|addListener|prependListener)\(|[\w)]\[)'(_[a-z]\w+)'/g,
  /'(_[a-z]\w+)' in /g,
  /(?<=\{ (?:[\w: ]+, )*)(_[a-z]\w+)(?=[\w:, ]* \}(?: = |\)))/g,
  /\b(shouldKeepAlive|(?:assign|detach)Socket|chunkedEncoding|useChunkedEncodingByDefault|httpAllowHalfOpen|moduleLoadList|setFlagsFromString)\b/g,
  /Reflect\.get\(req, '(upgrade)'/g,
];

const namesIn = (code: string): readonly string[] => [
  ...new Set(nameSigns.flatMap((sign) => [...code.matchAll(sign)].map(([, name = '']) => name))),
];
const hasPatch = (code: string): boolean => signs.some((sign) => sign.test(code));

describe('the table of patches', () => {
  const codes = sources.map(({ path, text }) => ({ path, code: codeOf(text) }));
  const rowsOf = (path: string) => rows.filter(({ file }) => file === path);

  test('has a row for every source file that patches something', () => {
    const unlisted = codes.filter(({ path, code }) => hasPatch(code) && rowsOf(path).length === 0);
    expect(unlisted.map(({ path }) => path)).toEqual([]);
  });

  test('names every private field and event in the rows of the file that uses it', () => {
    const unlisted = codes.flatMap(({ path, code }) =>
      namesIn(code)
        .filter((name) => !rowsOf(path).some(({ text }) => new RegExp(`\\b${name}\\b`).test(text)))
        .map((name) => `${path}: ${name}`),
    );
    expect(unlisted).toEqual([]);
  });

  test('names only files and tests that exist', () => {
    const paths = new Set(files.map(({ path }) => path));
    expect(rows.flatMap(({ file, testFile }) => [file, testFile]).filter((path) => !paths.has(path))).toEqual([]);
  });

  test.each([
    ['Socket.prototype.connect = own;', true],
    ['res.end = wrapped;', true],
    ["server.removeAllListeners('connection');", true],
    ['Object.assign(fs, followed);', true],
    ['// res.end = wrapped;\nres.end();', false],
  ])('judges %j as a patch: %s', (text, expected) => {
    expect(hasPatch(codeOf(text))).toBe(expected);
  });

  test.each([
    ['const head = response._header;', ['_header']],
    ["Reflect.get(request.socket, '_httpMessage');", ['_httpMessage']],
    ["Object.defineProperty(response, '_contentLength', unknown);", ['_contentLength']],
    ["if ('_handle' in socket) use(socket['_parent']);", ['_parent', '_handle']],
    ["socket.on('_tlsError', close);", ['_tlsError']],
    ['const { push, _read: read, _write } = socket;', ['_read', '_write']],
    ['response.shouldKeepAlive = false;', ['shouldKeepAlive']],
    ["name.endsWith('_total'); // socket._handle", []],
    ['items.map((_item, at) => at);', []],
  ])('finds in %j the private names %j', (text, expected) => {
    expect(namesIn(codeOf(text))).toEqual(expected);
  });
});
