import type { LogLevel } from '@limpet/core';

export interface BalancerLogLine {
  readonly level: LogLevel;
  readonly text: string;
  readonly fields: { readonly [name: string]: unknown };
}

const levels: ReadonlySet<unknown> = new Set<LogLevel>(['debug', 'info', 'warn', 'error']);

/** Returns null for other output, such as a crash message from Node or a line of the app. */
export function parseBalancerLogLine({
  node,
  line,
}: {
  readonly node: string;
  readonly line: string;
}): BalancerLogLine | null {
  if (!node.startsWith('b') || !line.startsWith('{')) return null;
  try {
    const { level, time: _, msg, ...fields } = JSON.parse(line);
    return levels.has(level) && typeof msg === 'string' ? { level, text: msg, fields } : null;
  } catch {
    return null;
  }
}

/** `refused an answer (request 3f…, node n2)`. */
export function formatBalancerLogLine({ text, fields }: BalancerLogLine): string {
  const details = Object.entries(fields).map(([name, value]) => `${name} ${wordsOf(value)}`);
  return details.length === 0 ? text : `${text} (${details.join(', ')})`;
}

/** Shows only the message of an error. The output file has the rest. */
function wordsOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  return 'message' in value ? String(value.message) : JSON.stringify(value);
}
