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
