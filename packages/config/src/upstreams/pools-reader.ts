import { messageOf } from '@limpet/core';
import { poolPresetNames, poolPresets } from '../options/presets.ts';
import {
  type Fallback,
  type Field,
  type FieldsResult,
  isRecord,
  nameValues,
  nestedReader,
  readFields,
  refusal,
  schemaOf,
  show,
  under,
} from '../parsing/fields.ts';
import { parseJson } from '../parsing/json-text.ts';
import { choice, list } from '../parsing/option-readers.ts';
import type { NestedValue, Problem } from '../parsing/reader.ts';
import { type PoolSettings, poolOptions } from './pool-options.ts';

/** A pool as configured. Null means that it inherits the global setting. */
export type PoolConfig = { readonly [K in keyof PoolSettings]: PoolSettings[K] | null } & {
  readonly name: string;
  readonly hosts: readonly string[];
  readonly paths: readonly string[];
};

const poolsMax = 256;
/** Each host of a pool makes a route with each of its paths. */
const routesMax = 100_000;
const namePattern = /^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$/;
const hostPattern = /^(?:\*\.)?[A-Za-z0-9_-]{1,63}(?:\.[A-Za-z0-9_-]{1,63}){0,30}$|^\[[0-9A-Fa-f:.]{2,45}\]$/;
const allowed =
  'pools by name, such as { "shop": { "paths": ["/shop"], "upstream": { "n1": "http://127.0.0.1:8081" } } }';

export const ownFields = {
  hosts: {
    reader: list('<host>', 'host names such as shop.example.org or *.example.org, without a port', (one) =>
      hostPattern.test(one) ? one.toLowerCase() : undefined,
    ),
    byDefault: '',
    means: 'Hosts whose requests go to this pool; `*.example.org` matches every subdomain of example.org.',
    effect: 'By default the pool serves any host that no other pool names.',
  },
  paths: {
    reader: list('<path>', 'paths such as /shop, without a query', (one) =>
      /^\/[!"$->@-~]{0,1023}$/.test(one) ? one : undefined,
    ),
    byDefault: '',
    means: 'Path prefixes whose requests go to this pool. The pool with the longest match wins.',
    effect: 'By default the pool serves any path.',
  },
  preset: {
    reader: choice(...poolPresetNames),
    byDefault: null,
    means: 'Kind of upstream, which sets defaults such as the session cookie and the affinity method.',
    effect: 'Explicit settings of the pool take precedence.',
  },
};

/** The defaults are removed, because they would hide the inherited global settings. */
const inherited = Object.fromEntries(
  Object.entries<Field<unknown>>(poolOptions).map(([name, option]) => [name, { ...option, byDefault: null }]),
) as { readonly [K in keyof PoolSettings]: Field<NonNullable<PoolSettings[K]>> };

const poolFields = {
  ...ownFields,
  ...inherited,
  upstream: { ...inherited.upstream, isRequired: true as const },
};

function readPools(written: unknown, folder: string): FieldsResult<readonly PoolConfig[]> {
  let named = written;
  try {
    if (typeof written === 'string') named = parseJson(written).value;
  } catch (error) {
    const why = messageOf(error);
    return refusal(` is ${show(written)}: expected ${allowed}; ${why}`);
  }
  if (!isRecord(named)) return refusal(` is ${show(written)}: expected ${allowed}`);
  const count = Object.keys(named).length;
  if (count > poolsMax) return refusal(` has ${count} pools: at most ${poolsMax}`);
  const pools: PoolConfig[] = [];
  const problems: Problem[] = [];
  const parts: NestedValue[] = [];
  for (const [name, value] of Object.entries(named)) {
    if (!namePattern.test(name) || !isRecord(value)) {
      const says = isRecord(value)
        ? ' is not a valid pool name: use letters, digits, _ and -'
        : ` is ${show(value)}: expected an object`;
      problems.push({ path: [name], says });
      continue;
    }
    const reading = readFields(poolFields, value, folder, presetOf(value));
    problems.push(...under(name, reading.problems));
    parts.push(...under(name, reading.parts));
    if (reading.value?.upstream.length === 0) problems.push({ path: [name, 'upstream'], says: ' has none' });
    if (reading.value !== undefined) pools.push({ ...reading.value, name });
  }
  const routes = pools.reduce(
    (sum, { hosts, paths }) => sum + Math.max(1, hosts.length) * Math.max(1, paths.length),
    0,
  );
  if (routes > routesMax)
    problems.push({ path: [], says: ` has ${routes} pairs of a host and a path: at most ${routesMax}` });
  return { value: pools, problems, parts };
}

function presetOf(written: Readonly<Record<string, unknown>>): readonly Fallback[] {
  const given = nameValues(written, ['preset']).values.get('preset');
  const name = given === undefined || given === null ? undefined : ownFields.preset.reader.read(given, '');
  return name === undefined ? [] : [{ origin: `preset ${name}`, values: poolPresets[name] }];
}

export const pools = nestedReader(
  {
    placeholder: '<json>',
    allowed,
    schema: {
      type: 'object',
      propertyNames: { pattern: namePattern.source },
      additionalProperties: schemaOf(poolFields),
    },
  },
  readPools,
);
