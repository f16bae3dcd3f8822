/** Strict parsing of response heads, as a proxy needs it. */

export const headEnd = Buffer.from('\r\n\r\n');
export const statusLine = /^HTTP\/1\.[01] ([1-9][0-9]{2})(?: ([^\r\n]*))?$/;
const token = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;
/** Control characters are forbidden in values. Bytes above ASCII pass unchanged. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const odd = /[\0-\x08\n-\x1f\x7f]/;
/** Parsers disagree on whether a bare LF ends a line. */
const bareLineEnd = /(?:^|[^\r])\n/;

/** Whether the bytes can still become a valid head, so that garbage is rejected without waiting for more. */
export function isHeadPrefix(bytes: Buffer): boolean {
  const text = bytes.toString('latin1');
  if (bareLineEnd.test(text)) return false;
  const lineEnd = text.indexOf('\r\n');
  if (lineEnd === -1) return text.startsWith('HTTP/1.'.slice(0, text.length));
  return (
    statusLine.test(text.slice(0, lineEnd)) && readLines(text.slice(0, text.lastIndexOf('\r\n')), lineEnd + 2) !== null
  );
}

/** The header lines from there on, alternating name and value; null: a line is invalid. */
export function readLines(text: string, from: number): readonly string[] | null {
  const lines: string[] = [];
  for (let at = from; at < text.length; ) {
    const found = text.indexOf('\r\n', at);
    const end = found === -1 ? text.length : found;
    const colon = text.indexOf(':', at);
    if (colon === -1 || colon > end) return null;
    const name = text.slice(at, colon);
    let valueAt = colon + 1;
    while (valueAt < end && (text.charCodeAt(valueAt) === 0x20 || text.charCodeAt(valueAt) === 0x09)) valueAt += 1;
    const value = text.slice(valueAt, end);
    if (!token.test(name) || odd.test(value)) return null;
    lines.push(name, value);
    at = end + 2;
  }
  return lines;
}
