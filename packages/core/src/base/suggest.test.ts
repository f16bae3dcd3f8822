import { describe, expect, test } from 'vitest';
import { didYouMean, editDistance, shellWord, suggest } from './user-text.ts';

describe('a suggestion', () => {
  test('counts a swapped, a missing and a wrong letter as one edit each', () => {
    expect(editDistance('--prot', '--port')).toBe(1);
    expect(editDistance('--por', '--port')).toBe(1);
    expect(editDistance('--pork', '--port')).toBe(1);
    expect(editDistance('', 'abc')).toBe(3);
  });

  test('names a known word that is near', () => {
    expect(didYouMean('statsu', ['start', 'status', 'stop'])).toBe(': did you mean status?');
    expect(suggest('admin-port', ['adminHost', 'adminPort'])).toBe('adminPort');
  });

  test('is not made when no known word is near', () => {
    expect(didYouMean('frobnicate', ['start', 'status'])).toBe('');
    expect(suggest('x'.repeat(100_000), ['start'])).toBe(null);
  });
});

test.each([
  ['/srv/shop-1.2', '/srv/shop-1.2'],
  ['', "''"],
  ['my $shop `id`', "'my $shop `id`'"],
  ["it's", String.raw`'it'\''s'`],
])('the word %j is advised as %s', (word, quoted) => expect(shellWord(word)).toBe(quoted));
