import { styleText } from 'node:util';
import { type LimpetError, printable } from '@limpet/core';

type Style = Parameters<typeof styleText>[0];

/** Escapes control characters, so that text from users, apps and upstreams cannot inject lines or terminal commands. */
export interface Screen {
  /** Writes a line to standard output. The prefix `front` is not escaped, so it can carry colours from `paint`. */
  out(line: string, front?: string): void;
  /** One line to standard error. */
  err(line: string, front?: string): void;
  /** Several lines to standard output. */
  page(text: string): void;
  /** Coloured on a terminal, without a colour elsewhere. */
  paint(style: Style, text: string): string;
  readonly isTerminal: boolean;
}

/** https://no-color.org: any non-empty NO_COLOR means none; a dumb terminal has none. */
function wantsColour(environment: Readonly<Record<string, string | undefined>>, isTerminal: boolean): boolean {
  return isTerminal && !environment.NO_COLOR && environment.TERM !== 'dumb';
}

export function openScreen(environment: Readonly<Record<string, string | undefined>>): Screen {
  const isTerminal = process.stdout.isTTY === true;
  const colour = wantsColour(environment, isTerminal);
  // A reader that went away (`| head`) or a closed terminal must not end the cluster: EPIPE and EIO are dropped.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
  const out: Screen['out'] = (line, front = '') => void process.stdout.write(`${front}${printable(line)}\n`);
  return {
    out,
    err: (line, front = '') => void process.stderr.write(`${front}${printable(line)}\n`),
    page: (text) => out('', printableLines(text)),
    paint: (style, text) => (colour ? styleText(style, printable(text)) : printable(text)),
    isTerminal,
  };
}

/** Text of several lines, for a terminal. */
export const printableLines = (text: string): string => text.split(/\r?\n/).map(printable).join('\n');

/** The lines of an error, ready to be printed: what happened, and its stable code. */
export const formatError = ({ message, code }: LimpetError, screen: Pick<Screen, 'paint'>): string =>
  `${screen.paint('red', 'limpet:')} ${printableLines(message)} [${code}]`;
