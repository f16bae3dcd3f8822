import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readsPort, SiteChoice } from './site-choice.ts';

function choose(readsPort = false) {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'app-ports.json');
  return { file, choice: new SiteChoice({ publicPort: 8080, file, readsPort: () => readsPort }) };
}

test.each([
  ['app.listen(process.env.PORT || 3000)', true],
  ['env["PORT"]', true],
  ['const { HOST, PORT = 3000 } = process.env;', true],
  ["config.get('PORT')", true],
  ['const PORT = 3000; app.listen(PORT)', false],
  ['process.env.DB_PORT + process.env.PORT_NAME', false],
])('finds out whether %s reads PORT', (source, expected) => {
  expect(readsPort.test(source)).toBe(expected);
});

test('makes a fixed port wait only if the app has code that reads PORT', () => {
  expect([choose().choice.roleOf(3000), choose(true).choice.roleOf(3000)]).toEqual(['likely', 'unlikely']);
});

test('rules out a port that was open beside PORT, and makes unknown ones wait', () => {
  const { choice } = choose();
  choice.record(8080, [9100, 0]);
  expect([8080, 9100, 9101, 0].map((port) => choice.roleOf(port))).toEqual(['site', 'other', 'unlikely', 'unlikely']);
});

test('does not wait again for a PORT that has not come', () => {
  const { choice } = choose(true);
  choice.roleOf(3000);
  choice.record(3000, []);
  expect(choice.roleOf(3000)).toBe('likely');
});

test.each(['', '{"site":', 'null', '{"site":"PORT"}'])('ignores a file that has %j', (text) => {
  const { choice, file } = choose();
  writeFileSync(file, text);
  expect(choice.roleOf(3000)).toBe('likely');
});

const admin = { port: 9000, host: '127.0.0.1' };
const outside = { port: 3000, host: null };

test.each([
  ['a server on all addresses', admin, outside, true],
  ['a server on one outside address', { port: 9000, host: 'localhost' }, { port: 3000, host: '10.0.0.5' }, true],
  ['another on loopback', admin, { port: 3000, host: '::1' }, false],
  ['a server on a free port', admin, { port: 0, host: null }, false],
  ['itself on another address', admin, { port: 9000, host: '10.0.0.5' }, false],
  ['any server, if it is on PORT', { port: 8080, host: '127.0.0.1' }, outside, false],
  ['any server, if it takes outside connections', outside, admin, false],
])('decides whether the first server may be taken for the site beside %s', (_, first, second, isAmbiguous) => {
  expect(choose().choice.findAmbiguous(first, [first, second]) !== null).toBe(isAmbiguous);
});

test.each([outside.port, outside.port + 1])(
  'keeps a server on loopback as the site if it has served the run directory beside port %i',
  (served) => {
    const { choice, file } = choose();
    choice.record(admin.port, [served]);
    expect(new SiteChoice({ publicPort: 8080, file }).findAmbiguous(admin, [admin, outside])).toBe(null);
  },
);

test('lets later workers wait for both of two ambiguous servers, and serve an app that has been changed', () => {
  const { choice, file } = choose();
  choice.findAmbiguous(admin, [admin, outside]);
  const next = new SiteChoice({ publicPort: 8080, file });
  expect([admin.port, outside.port, 8080].map((port) => next.roleOf(port))).toEqual(['unlikely', 'unlikely', 'site']);
  expect(next.findAmbiguous(admin, [admin, outside])).toEqual({ local: admin.port, other: outside.port });
  expect(next.findAmbiguous(admin, [admin, { ...outside, host: '127.0.0.1' }])).toBe(null);
  next.record(admin.port, [outside.port]);
  expect(next.roleOf(admin.port)).toBe('likely');
});
