/** Characters that a terminal interprets: control characters except tab, and bidirectional overrides. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const controls = /[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g;
/** Colour codes, which many loggers write even when their output is a file. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: it begins each of them
const colours = /\x1b\[[\d;:]*m/g;

/**
 * Makes text from users, apps and other programs safe to print on a terminal: with control characters it could clear the screen, or forge
 * lines. Colours are left out; other characters are escaped as in JSON, so that a line of JSON stays what it is.
 */
export const printable = (text: string): string =>
  text
    .replace(colours, '')
    .replace(controls, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** The message of whatever was thrown. */
export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** One word of a command, quoted so that a shell reads it back as it is. */
export const shellWord = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;

/** The command that starts `line` through the shell, with nothing loaded into it. */
export const formatAsIsStart = (line: string): string => `limpet start --as-is ${shellWord(line)}`;

/** Longer words than this are not compared: the table of distances grows with the product of both lengths. */
const comparedLengthMax = 64;

/** The known word nearest to a misspelt one, or null when none is near: at most a third of its letters differ. */
export function suggest(word: string, known: Iterable<string>): string | null {
  // Any two flags of one letter are one edit apart, and still have nothing in common.
  if (word.length > comparedLengthMax || /^-[^-]$/.test(word)) return null;
  let best: string | null = null;
  let bestDistance = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of known) {
    const distance = editDistance(word.toLowerCase(), candidate.toLowerCase());
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** `: did you mean X?`, or nothing. X is near the word, or else the only known word that begins with it. */
export function didYouMean(word: string, known: Iterable<string>): string {
  const all = [...known];
  const [longer = null, another] = /[a-z]{3}/i.test(word)
    ? all.filter((one) => one.startsWith(word.toLowerCase()))
    : [];
  const suggestion = suggest(word, all) ?? (another === undefined ? longer : null);
  return suggestion === null ? '' : `: did you mean ${suggestion}?`;
}

/** Letters inserted, removed, replaced or swapped with their neighbour (optimal string alignment). */
export function editDistance(a: string, b: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1;
      let least = Math.min((previous[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1, (previous[j - 1] ?? 0) + cost);
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwap) least = Math.min(least, (beforePrevious[j - 2] ?? 0) + 1);
      row.push(least);
    }
    beforePrevious = previous;
    previous = row;
  }
  return previous[b.length] ?? 0;
}
