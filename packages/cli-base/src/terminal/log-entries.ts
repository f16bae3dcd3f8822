import { isOwnLog } from '@limpet/config';
import { attempt, type LogLevel, printable } from '@limpet/core';
import type { Screen } from './screen.ts';
import { count } from './units.ts';

export interface BalancerLogLine {
  readonly level: LogLevel;
  readonly text: string;
  readonly fields: { readonly [name: string]: unknown };
}

/** Whether the process with this name is a node or a job, whose lines are the app's. */
export const runsApp = (name: string): boolean => !isOwnLog(name);

const levels: ReadonlySet<unknown> = new Set<LogLevel>(['debug', 'info', 'warn', 'error']);

/** Returns null for other output, such as a crash message from Node or a line of the app. */
export function parseBalancerLogLine(node: string, line: string): BalancerLogLine | null {
  const { level, time: _, msg, ...fields } = (/^b\d+$/.test(node) && parseJsonLine(line)) || {};
  return levels.has(level) && typeof msg === 'string' ? { level: level as LogLevel, text: msg, fields } : null;
}

/** `refused an answer (request 3f…, node n2)`. */
export function formatBalancerLogLine({ text, fields: { untold, ...fields } }: BalancerLogLine): string {
  const details = Object.entries(fields).map(([name, value]) => `${name} ${formatField(value)}`);
  if (typeof untold === 'number' && untold > 0) details.push(`${count(untold, 'similar line')} left out`);
  return details.length === 0 ? text : `${text} (${details.join(', ')})`;
}

/** Shows only the message of an error. The output file has the rest. */
function formatField(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  return 'message' in value ? String(value.message) : JSON.stringify(value);
}

/** One line of `limpet logs`. */
export interface OutputEntry {
  readonly name: string;
  readonly line: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly level: LogLevel;
}

/** Level names of common loggers, and the numbers of pino and bunyan. */
const levelNames: readonly (readonly [LogLevel, RegExp])[] = [
  ['error', /^(?:50|60|err|fatal|alert|emerg(?:ency)?|crit(?:ical)?|.*(?:error|exception))$/i],
  ['warn', /^(?:40|warn|.*warning)$/i],
  ['debug', /^(?:10|20|debug|trace|verbose|silly)$/i],
];
/** `WARN`, `[warn]`, `warn:`, `TypeError:`; but not the word in "no error was found". */
const levelPattern =
  /\b(?:FATAL|ERROR|WARN(?:ING)?|INFO|DEBUG|TRACE)\b|\b(?:fatal|error|warn(?:ing)?|info|debug|trace)(?=[:\]])|\b\w*(?:Error|Exception|Warning)(?=:| \[)/;
/** A level is looked for only in the beginning of a line. */
const prefixLength = 60;

export const parseJsonLine = (line: string): { readonly [name: string]: unknown } | null =>
  attempt(() => (line.startsWith('{') ? JSON.parse(line) : null), null);

/** The supervisor's lines begin with their time and level. In a crash that an earlier release has logged, only the first line has a time. */
function parseSupervisorEntry(line: string, before: OutputEntry | null): OutputEntry {
  const [, time = '', level = 'error', text = line] = /^(\S+Z) (?:(debug|info|warn|error) )?(.*)$/s.exec(line) ?? [];
  const at = Math.max(Date.parse(time) || 0, before?.at ?? 0);
  return { name: 'supervisor', line: text, at, level: level as LogLevel };
}

/** Gives a line its time and level. `before` is the entry of the previous line of the same file. */
export function parseOutputEntry(
  name: string,
  line: string,
  writtenAt: number,
  before: OutputEntry | null,
): OutputEntry {
  if (name === 'supervisor') return parseSupervisorEntry(line, before);
  const json = parseJsonLine(line);
  // Only Limpet's own lines are known to have their time in this field.
  const ownTime = runsApp(name) ? Number.NaN : Date.parse(String(json?.time));
  // Sorting by time must not reorder the lines of one file.
  const at = Math.max(Math.floor(ownTime || writtenAt), before?.at ?? 0);
  // An indented line, as of a stack trace, continues the line before it.
  if (before !== null && /^\s/.test(line)) return { name, line, at, level: before.level };
  const written = json === null ? levelPattern.exec(printable(line.slice(0, prefixLength)))?.[0] : levelFieldOf(json);
  return { name, line, at, level: parseLevel(written) };
}

/** Where pino, winston and bunyan, Google's loggers, and the Elastic Common Schema put the level. */
export const levelFieldOf = (json: { readonly [name: string]: unknown }): unknown =>
  json.level ?? json.severity ?? json['log.level'];

/** A level that Limpet does not know counts as `info`. */
export function parseLevel(written: unknown): LogLevel {
  const word = typeof written === 'object' ? '' : String(written);
  return levelNames.find(([, pattern]) => pattern.test(word))?.[0] ?? 'info';
}

const levelStyles = { debug: 'dim', info: 'dim', warn: 'yellow', error: 'red' } as const;

/** `2026-12-17 19:47:43.304 warn  n2 the ledger is slow`, in local time. */
export function formatOutputEntry({ name, line, at, level }: OutputEntry, screen: Pick<Screen, 'paint'>): string {
  const local = new Date(at - new Date(at).getTimezoneOffset() * 60_000);
  const time = (local.toJSON() ?? '').slice(0, -1).replace('T', ' ');
  return `${screen.paint('dim', time)} ${screen.paint(levelStyles[level], level.padEnd(5))} ${formatOutput(name, line, screen)}`;
}

const nodeStyles = ['cyan', 'magenta', 'yellow', 'green', 'blue'] as const;

/** Prefixes a line of output with the name of its process. */
export function formatOutput(node: string, line: string, screen: Pick<Screen, 'paint'>): string {
  const own = parseBalancerLogLine(node, line);
  return `${nameOf(node, screen)} ${printable(own === null ? line : formatBalancerLogLine(own))}`;
}

function nameOf(node: string, screen: Pick<Screen, 'paint'>): string {
  const style = nodeStyles[Number(node.slice(1)) % nodeStyles.length] ?? 'cyan';
  return screen.paint(style, node.padEnd(2));
}
