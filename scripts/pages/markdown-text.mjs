// What the generated pages share.

export const code = (text) => `\`${text}\``;

/** Escapes Markdown syntax in a text of the help, except inside code spans. The result fits a table cell. */
export const cell = (text) =>
  text
    .replaceAll(/(`[^`]+`)|([\\`*_<])/g, (_, span, sign) => span ?? `\\${sign}`)
    .replaceAll('|', '\\|')
    .replaceAll('\n', ' ');
