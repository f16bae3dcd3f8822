import { expect, test } from 'vitest';
import { parseEnvironmentFile } from './unit-variables.ts';

test.each([
  ['A=1\n\n  B = two words  \nC=\nA=3', { A: '3', B: 'two words', C: '' }],
  ['A=1\r\nB="2"\r\n', { A: '1', B: '2' }],
  ['# A=1\n  ;B=2\nno sign\nexport C=3\nD=4', { D: '4' }],
  ['URL=pg://a:p#w=$d@db/x?a="b" # c', { URL: 'pg://a:p#w=$d@db/x?a="b" # c' }],
  ['A=a\\\\b\\ \nB=one\\\ntwo', { A: 'a\\b ', B: 'onetwo' }],
  ["KEY='a\\n\n#B=\"'\nC=1", { KEY: 'a\\n\n#B="', C: '1' }],
  ['A="\\"\\$\\n\nb" \'c\' d', { A: '"$\\n\nbcd' }],
])('the environment file %j reads as in systemd', (text, expected) => {
  expect(parseEnvironmentFile(text)).toEqual(expected);
});
