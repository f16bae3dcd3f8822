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
