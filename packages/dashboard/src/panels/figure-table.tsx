import type { TrafficRates } from '@limpet/supervisor';
import type { ComponentChildren } from 'preact';
import { formatMs } from '../style/format.ts';

export type TableCell = readonly [column: string, text: string, isBad?: boolean];

export interface FigureRow {
  readonly name: string;
  readonly state: ComponentChildren;
  /** Lines below the row; false and null are skipped. */
  readonly notes: readonly (string | null | false)[];
  /** The same for what the owner has to act on. */
  readonly warnings?: readonly (string | undefined)[];
  /** All rows have the same columns. */
  readonly cells: readonly TableCell[];
  readonly buttons: ComponentChildren;
}

export const latencyCells = (latencyMs: TrafficRates['latencyMs'] = null): readonly TableCell[] =>
  (['p50', 'p99'] as const).map((name) => [name, latencyMs === null ? '–' : formatMs(latencyMs[name])]);

/** The table of nodes, upstreams or versions. On a narrow screen each row becomes a block. */
export function FigureTable({ subject, rows }: { subject: string; rows: readonly FigureRow[] }) {
  const columns = [subject, ...(rows[0]?.cells ?? []).map(([column]) => column)];
  return (
    <table>
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column} scope="col">
              {column}
            </th>
          ))}
          <td />
        </tr>
      </thead>
      {rows.map(({ name, state, notes, warnings = [], cells, buttons }) => (
        <tbody key={name}>
          <tr>
            <th scope="row">
              <b>{name}</b> {state}
            </th>
            {cells.map(([column, text, isBad]) => (
              <td key={column} data-name={column} class={isBad ? 'bad' : undefined}>
                {text}
              </td>
            ))}
            <td class="operate">{buttons}</td>
          </tr>
          {[...notes, ...warnings].some(Boolean) && (
            <tr class="notes">
              <td colSpan={columns.length + 1}>
                {notes.map((note, at) => note && <small key={at}>{note}</small>)}
                {warnings.map(
                  (text) =>
                    text && (
                      <small key={text} class="warning">
                        {text}
                      </small>
                    ),
                )}
              </td>
            </tr>
          )}
        </tbody>
      ))}
    </table>
  );
}
