import { stripVTControlCharacters } from 'node:util';
import { printable } from '@limpet/core';

/** Lines of a table with left-aligned columns, two blanks apart; numbers are given as text. */
export function formatTable(head: readonly string[], cells: readonly (readonly string[])[]): readonly string[] {
  // Escaping changes the width of a cell.
  const rows = cells.map((row) => row.map(printable));
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map((row) => row[i]?.length ?? 0)));
  return [head, ...rows].map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

/** The first column is left-aligned, the others right-aligned. */
export const formatMarkdownTable = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map((_, column) => (column === 0 ? '---' : '---:')), ...rows]
    .map((row) => `| ${row.join(' | ')} |`)
    .join('\n');

/** A narrower column of wrapped text would be hard to read. */
const columnMin = 16;

const widthOf = (text: string): number => stripVTControlCharacters(text).length;

/**
 * Breaks a line at blanks, and indents the further lines by `hanging` more than the first. A word that is wider than a line, such as a
 * link, stays whole so that it can be copied.
 */
export function wrap(text: string, columns: number, hanging = 2): readonly string[] {
  if (text.length <= columns) return [text];
  const indent = ' '.repeat(Math.min(text.length - text.trimStart().length + hanging, columns / 2));
  const lines: string[] = [];
  let line = '';
  for (const [spaced, word = ''] of text.matchAll(/ *([^ ]+)/gy)) {
    if (line === '' || widthOf(line + spaced) <= columns) line += spaced;
    else {
      lines.push(line);
      line = indent + word;
    }
  }
  return [...lines, line];
}

/** Fits uncoloured text into `columns` without dropping any of it. Consecutive lines whose cells are aligned count as a table. */
export function fitLines(lines: readonly string[], columns: number): readonly string[] {
  if (lines.every(({ length }) => length <= columns)) return lines;
  const blocks: { readonly lines: string[]; outline: string }[] = [];
  for (const line of lines) {
    const last = blocks.at(-1);
    const outline = last === undefined ? null : align(last.outline, line);
    if (last === undefined || outline === null) blocks.push({ lines: [line], outline: line });
    else {
      last.lines.push(line);
      last.outline = outline;
    }
  }
  return blocks.flatMap(({ lines: block, outline }) => {
    if (block.length === 1 || outline.length <= columns) return block.flatMap((line) => wrap(line, columns));
    const starts = cellStarts(outline);
    const rows = block.map((line) => starts.map((start, at) => line.slice(start, starts[at + 1]).trim()));
    return fitTable(rows, columns).flatMap((line) => wrap(line, columns));
  });
}

const cellStarts = (line: string): readonly number[] => [...line.matchAll(/\S+(?: \S+)*/g)].map(({ index }) => index);

/** Lays the line over the outline of the rows above it. Returns null if their cells are not aligned. */
function align(outline: string, line: string): string | null {
  const length = Math.max(outline.length, line.length);
  const both = Array.from({ length }, (_, at) => ((outline[at] ?? ' ') === ' ' ? (line[at] ?? ' ') : '#')).join('');
  const cells = [cellStarts(outline).length, cellStarts(line).length];
  return Math.min(...cells) > 1 && cellStarts(both).length >= Math.max(...cells) ? both : null;
}

type TextRows = readonly (readonly string[])[];

const print = ([head = [], ...rows]: TextRows): readonly string[] => formatTable(head, rows);

/** Wraps the widest column if that is enough. Otherwise the last columns go to a second table, which repeats the first column. */
function fitTable(rows: TextRows, columns: number): readonly string[] {
  const widths = (rows[0] ?? []).map((_, at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  const widthUpTo = (end: number): number => widths.slice(0, end).reduce((sum, width) => sum + width + 2, -2);
  const excess = widthUpTo(widths.length) - columns;
  if (excess <= 0) return print(rows);
  const widest = Math.max(...widths.slice(1));
  if (widest - excess >= columnMin)
    return print(rows.flatMap((row) => wrapCell(row, widths.lastIndexOf(widest), widest - excess)));
  if (widths.length === 2) return print(rows);
  const cut = Math.max(
    2,
    widths.findIndex((_, at) => widthUpTo(at + 1) > columns),
  );
  const left = rows.map((row) => row.slice(0, cut));
  const right = rows.map((row) => [row[0] ?? '', ...row.slice(cut)]);
  return [...fitTable(left, columns), '', ...fitTable(right, columns)];
}

function wrapCell(row: readonly string[], column: number, width: number): TextRows {
  const pieces = wrap(row[column] ?? '', width, 0).flatMap(
    (line) => line.match(new RegExp(`.{1,${width}}`, 'gu')) ?? [''],
  );
  return pieces.map((piece, line) => row.map((cell, at) => (at === column ? piece : line === 0 ? cell : '')));
}
