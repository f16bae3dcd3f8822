import { type ConfiguredHeaders, internalPrefix } from '@limpet/core';
import { isRecord } from '../parsing/fields.ts';
import { text } from '../parsing/option-readers.ts';
import type { OptionReader } from '../parsing/reader.ts';

const headersMax = 64;
const namePattern = /^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,128}$/;
const valuePattern = /^[\t -~]{0,8192}$/;
const allowed = 'headers such as "X-Frame-Options: DENY", or "Server:" to remove one';

/** Framing, connection handling, loop detection and session affinity depend on these. */
const reserved = new Set([
  ...['connection', 'content-length', 'expect', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'upgrade'],
  ...['transfer-encoding', 'http2-settings', 'sec-websocket-accept', 'sec-websocket-key', 'set-cookie'],
]);

export const hostHeader = text(
  '<host>',
  'a host such as shop.example.org or shop.internal:8080',
  /^(?:[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}|\[[0-9A-Fa-f:.]{2,45}\])(?::\d{1,5})?$/,
);

/** Reads an object, a list of lines, or lines of text. An unreadable name is empty, an unreadable value null. */
function entriesOf(written: unknown): readonly (readonly [string, string | null])[] {
  if (isRecord(written)) return Object.entries(written).map(([name, value]) => [name, scalarOf(value ?? '')]);
  const lines: readonly unknown[] = typeof written === 'string' ? written.split('\n') : [written].flat();
  return lines
    .filter((line) => line !== '')
    .flatMap((line) => {
      // YAML reads an unquoted `- Name: value` as an object.
      if (isRecord(line)) return entriesOf(line);
      const [, name = '', value = ''] = /^([^:]*):(.*)$/s.exec(scalarOf(line) ?? '') ?? [];
      return [[name, value.trim()] as const];
    });
}

const scalarOf = (value: unknown): string | null =>
  ['string', 'number', 'boolean'].includes(typeof value) ? String(value).trim() : null;

/** The messages omit values, which may be credentials. */
function explain(written: unknown): readonly string[] {
  const entries = entriesOf(written);
  if (entries.length > headersMax) return [`there are ${entries.length} headers: at most ${headersMax}`];
  const names = entries.map(([name]) => name.toLowerCase().replaceAll('_', '-'));
  return entries.flatMap(([name, value], at) => {
    const lower = names[at] ?? '';
    if (!namePattern.test(name)) return `header ${at + 1} has no valid name: write ${allowed}`;
    if (lower === 'host') return 'Host has its own setting: upstreamHost, or host of a health check';
    if (names.indexOf(lower) < at && !isReserved(name)) return `${name} appears twice: join its values with a comma`;
    return explainHeader(name, value) ?? [];
  });
}

function isReserved(name: string): boolean {
  const lower = name.toLowerCase().replaceAll('_', '-');
  return reserved.has(lower) || lower.startsWith(internalPrefix);
}

/** Why a header with a valid name cannot be configured, or null if it can. */
export function explainHeader(name: string, value: string | null): string | null {
  if (isReserved(name)) return `${name} cannot be changed, because Limpet depends on it`;
  return value !== null && valuePattern.test(value)
    ? null
    : `the value of ${name} must be one line of at most 8192 ASCII characters`;
}

export const headers: OptionReader<ConfiguredHeaders> = {
  placeholder: '<name:value>',
  unit: null,
  allowed,
  schema: { type: ['string', 'array', 'object'] },
  repeatable: true,
  separator: '\n',
  read: (written) =>
    explain(written).length > 0
      ? undefined
      : Object.fromEntries(entriesOf(written).map(([name, value]) => [name, value ?? ''])),
  explain,
  inspect(written) {
    const parts = entriesOf(written ?? '').map(([name, value]) => ({
      path: [name],
      text: value || '(removed)',
      origin: null,
    }));
    return { problems: [], parts: parts.length > 0 ? parts : [{ path: [], text: '-', origin: null }] };
  },
};
