const { stdout } = process;
const eraseLine = stdout.isTTY && process.env.TERM !== 'dumb' ? '\r\x1b[K' : '';

/** On a terminal, replaces the last line, until the next `print`. */
export function showProgress(text: string): void {
  if (eraseLine !== '') stdout.write(eraseLine + text.slice(0, (stdout.columns || 80) - 1));
}

/** Prints lines, wrapped on a terminal. */
export function print(text: string): void {
  const lines = text.split('\n').flatMap((line) => wrap(line, stdout.columns || Number.POSITIVE_INFINITY));
  stdout.write(`${eraseLine}${lines.join('\n')}\n`);
}

/** Prints lines that must not be wrapped. */
export function printTable(text: string): void {
  stdout.write(`${eraseLine}${text}\n`);
}

function wrap(line: string, columns: number): readonly string[] {
  const indent = line.length - line.trimStart().length;
  const end = line.lastIndexOf(' ', columns);
  if (line.length <= columns || end <= indent) return [line];
  return [line.slice(0, end).trimEnd(), ...wrap(' '.repeat(indent) + line.slice(end).trimStart(), columns)];
}
