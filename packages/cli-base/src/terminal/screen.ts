import { styleText } from 'node:util';
import { type LimpetError, printable } from '@limpet/core';
import { isJournal, priorityPrefixes } from './journal.ts';
import { fitLines, wrap } from './layout.ts';
import { withTypedCommands } from './typed-commands.ts';

type Style = Parameters<typeof styleText>[0];

/** Escapes control characters, so that text from users, apps and upstreams cannot inject lines or terminal commands. */
export interface Screen {
  /** Writes a line to standard output, wrapped on a terminal. The prefix `front` is not escaped, so it can carry colours from `paint`. */
  out(line: string, front?: string): void;
  /** One line to standard error. */
  err(line: string, front?: string): void;
  /** One line to standard output that is never wrapped, because it is data. */
  raw(line: string): void;
  /** Several lines to standard output. On a terminal, tables among them are fitted to its width. */
  lines(lines: readonly string[]): void;
  /** Like `lines`, for text whose line breaks are Limpet's own. */
  page(text: string): void;
  /** On a terminal, shows what the command waits for until it is called with null. */
  progress(what: string | null): void;
  /** Infinite for files, pipes and JSON. */
  columns(): number;
  /** Coloured on a terminal, without a colour elsewhere. */
  paint(style: Style, text: string): string;
  readonly isTerminal: boolean;
  /** Whether a line can be erased and written again. */
  readonly canRedraw: boolean;
}

/** https://no-color.org: any non-empty NO_COLOR means none; a dumb terminal has none. */
function wantsColour(environment: Readonly<Record<string, string | undefined>>, isTerminal: boolean): boolean {
  return isTerminal && !environment.NO_COLOR && environment.TERM !== 'dumb';
}

export function openScreen(environment: Readonly<Record<string, string | undefined>>, asJson = false): Screen {
  const isTerminal = process.stdout.isTTY === true;
  const colour = wantsColour(environment, isTerminal);
  // A reader that went away (`| head`) or a closed terminal must not end the cluster: EPIPE and EIO are dropped.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
  const columnsOf = (stream: NodeJS.WriteStream): number => (!asJson && stream.columns) || Number.POSITIVE_INFINITY;
  const columns = (): number => columnsOf(process.stdout);
  const canRedraw = isTerminal && environment.TERM !== 'dumb';
  const progress = new ProgressLine((text) => process.stdout.write(text), columns);
  const write = (stream: NodeJS.WriteStream, lines: readonly string[]): void => {
    progress.erase();
    const prefix = stream === process.stderr && isJournal(2, environment) ? priorityPrefixes.error : '';
    stream.write(lines.map((line) => `${prefix}${line}\n`).join(''));
  };
  const wrapTo =
    (stream: NodeJS.WriteStream): Screen['out'] =>
    (line, front = '') =>
      write(
        stream,
        `${front}${printable(line)}`
          .split('\n')
          .flatMap((one) => (isCommand(one) ? one : wrap(one, columnsOf(stream)))),
      );
  const lines: Screen['lines'] = (all) => write(process.stdout, fitLines(all.map(printable), columns()));
  return {
    out: wrapTo(process.stdout),
    err: wrapTo(process.stderr),
    raw: (line) => write(process.stdout, [printable(line)]),
    lines,
    page: (text) => lines(text.split(/\r?\n/)),
    progress: (what) => progress.set(canRedraw && !asJson ? what : null),
    columns,
    canRedraw,
    paint: (style, text) => (colour ? styleText(style, printable(text)) : printable(text)),
    isTerminal,
  };
}

/** A command on a line of its own is there to be copied, which line breaks would spoil. */
const isCommand = (line: string): boolean => line.startsWith('  limpet ');

/** Text of several lines, for a terminal. */
export const printableLines = (text: string): string => text.split(/\r?\n/).map(printable).join('\n');

/** The lines of an error, ready to be printed: what happened, and its stable code. */
export const formatError = ({ message, code }: LimpetError, screen: Pick<Screen, 'paint'>): string =>
  `${screen.paint('red', 'limpet:')} ${printableLines(withTypedCommands(message))} [${code}]`;

const tickMs = 1_000;
const eraseLine = '\r\x1b[K';

/** The last line of a terminal: after a second it shows what a command waits for, and counts the seconds. */
export class ProgressLine {
  readonly #write: (text: string) => void;
  readonly #columns: () => number;
  #timer: NodeJS.Timeout | undefined;
  #isShown = false;

  constructor(write: (text: string) => void, columns: () => number) {
    this.#write = write;
    this.#columns = columns;
  }

  /** Null ends the display. */
  set(what: string | null): void {
    clearInterval(this.#timer);
    this.erase();
    if (what === null) return;
    const begin = performance.now();
    this.#timer = setInterval(() => {
      const time = ` … ${Math.round((performance.now() - begin) / 1_000)} s`;
      // A line that wraps cannot be erased.
      this.#write(eraseLine + what.slice(0, Math.max(0, this.#columns() - time.length - 1)) + time);
      this.#isShown = true;
    }, tickMs).unref();
  }

  /** Call before other output. The line returns at the next tick. */
  erase(): void {
    if (this.#isShown) this.#write(eraseLine);
    this.#isShown = false;
  }
}
