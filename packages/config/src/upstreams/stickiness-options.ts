import { didYouMean, type Stickiness } from '@limpet/core';
import {
  expandLine,
  type FieldsResult,
  isRecord,
  nameOf,
  nameValues,
  nestedReader,
  refusal,
  show,
  under,
} from '../parsing/fields.ts';
import { textOf } from '../parsing/option-readers.ts';
import type { NestedValue, Problem, Schema } from '../parsing/reader.ts';
import { type StickinessKind, stickinessKinds } from './stickiness-kinds.ts';

/** The number is limited because each request tries the methods in turn. */
const methodsMax = 8;
const kinds: Readonly<Record<string, StickinessKind>> = stickinessKinds;
const names = Object.keys(kinds);
const allowed = `none, or one or more of ${names.join(', ')}, such as route,insert or "learn;cookie=PHPSESSID"`;

/** Reads the methods in order of preference. Each is an object with a `kind`, or a one-line string. */
function readMethods(written: unknown, folder: string): FieldsResult<readonly Stickiness[]> {
  const ways: readonly unknown[] = typeof written === 'string' ? written.split(',') : [written].flat();
  if (ways.length === 0 || (ways.length === 1 && ways[0] === 'none'))
    return { value: [], problems: [], parts: [{ path: [], text: 'none', origin: null }] };
  if (ways.length > methodsMax) return refusal(` has ${ways.length} methods: at most ${methodsMax}`);
  const plans: Stickiness[] = [];
  const problems: Problem[] = [];
  const parts: NestedValue[] = [];
  for (const way of ways) {
    const written = (isRecord(way) ? way : expandLine(way, 'kind')) ?? {};
    const name = nameValues(written, ['kind']).values.get('kind');
    const given = Object.fromEntries(Object.entries(written).filter(([key]) => nameOf(key, ['kind']) === undefined));
    const kind = typeof name === 'string' && Object.hasOwn(kinds, name) ? kinds[name] : undefined;
    if (kind === undefined || typeof name !== 'string') {
      problems.push({ path: [], says: ` has ${show(way)}${didYouMean(textOf(name), names) || `: ${explain(way)}`}` });
      continue;
    }
    const reading = kind.shape.read(given, folder);
    problems.push(...under(name, reading.problems));
    parts.push(...under(name, reading.parts));
    if (reading.value !== undefined) plans.push(reading.value);
  }
  return { value: plans, problems, parts };
}

/** Explains why a method is invalid, or else lists the allowed ones. */
function explain(way: unknown): string {
  if (isRecord(way)) return `it needs a "kind", as in { kind: learn, cookie: PHPSESSID }; one of ${names.join(', ')}`;
  const [first = '', ...settings] = textOf(way).split(';');
  const odd = settings.find((setting) => !/^[^=]+=/.test(setting));
  return Object.hasOwn(kinds, first.trim()) && odd !== undefined
    ? `${show(odd)} needs a value: ${show(odd)}=…`
    : allowed;
}

const one: Schema = {
  anyOf: [
    { type: 'string' },
    ...Object.entries(kinds).map(([name, { means, shape }]) => {
      const { properties, required, ...schema } = shape.schema as { properties: object; required: string[] };
      const kind = { const: name };
      return { ...schema, description: means, properties: { kind, ...properties }, required: ['kind', ...required] };
    }),
  ],
};

export const stickiness = nestedReader(
  {
    placeholder: `<none|${names.join('|')}>`,
    allowed,
    schema: { anyOf: [one, { type: 'array', items: one, maxItems: methodsMax }] },
    repeatable: true,
  },
  readMethods,
);
