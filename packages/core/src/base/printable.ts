/** Characters that a terminal interprets: control characters except tab, and bidirectional overrides. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const controls = /[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g;
/** Loggers write colours into files, too. */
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
