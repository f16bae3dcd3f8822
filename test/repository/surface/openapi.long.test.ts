import { readFileSync } from 'node:fs';
import { afterAll, expect, test } from 'vitest';
import { DeclaredTypes } from './declared-types.ts';

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly prefixItems?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
}

const { components } = JSON.parse(readFileSync(new URL('../../../docs/openapi.json', import.meta.url), 'utf8'));
const schemas: Readonly<Record<string, Schema>> = components.schemas;
const types = new DeclaredTypes();
afterAll(() => types.close());

/** The values that a schema allows, as lines of `path: type`. */
function describeSchema(path: string, schema: Schema = {}): readonly string[] {
  const {
    $ref,
    type = [],
    anyOf = [],
    oneOf = [],
    items,
    prefixItems = [],
    properties = {},
    additionalProperties,
  } = schema;
  if ($ref !== undefined) return describeSchema(path, schemas[$ref.slice($ref.lastIndexOf('/') + 1)]);
  const literals = schema.enum ?? ('const' in schema ? [schema.const] : null);
  const own =
    literals?.map((one) => (typeof one === 'string' || one === null ? JSON.stringify(one) : typeof one)) ??
    [type].flat().flatMap((one) => (one === 'object' || one === 'array' ? [] : one.replace('integer', 'number')));
  return [
    ...own.map((one) => `${path}: ${one}`),
    ...[...anyOf, ...oneOf].flatMap((one) => describeSchema(path, one)),
    ...(items ? describeSchema(`${path}[]`, items) : []),
    ...prefixItems.flatMap((one) => describeSchema(`${path}[]`, one)),
    ...Object.entries(properties).flatMap(([key, one]) => describeSchema(`${path}.${key}`, one)),
    ...(typeof additionalProperties === 'object' ? describeSchema(`${path}.*`, additionalProperties) : []),
  ];
}

/** The same for a type, without what JSON does not show: absent values, brands, and the member of a union that has a field. */
const describeType = (name: string): readonly string[] =>
  types
    .describeType('packages/supervisor/dist/index.d.ts', name)
    .filter((line) => !/: (?:undefined|object)$| extends /.test(line))
    // The status shares this type with the workers' reports, and never has the digests of secrets.
    .filter((line) => !line.includes('.appSessions.secrets'))
    .map((line) =>
      line
        .replace(/\{[\w-]+\}/g, '')
        .replace(/\[\d+\]/g, '[]')
        .replace(/: -?\d+$/, ': number'),
    );

const sorted = (lines: readonly string[]): readonly string[] => [...new Set(lines)].sort();

test.each([
  ['Status', 'Status'],
  ['Snapshot', 'Snapshot'],
  ['Timeline', 'Timeline'],
  ['History', 'History'],
  ['HeaviestSessions', 'HeaviestResult'],
  ['FollowedSession', 'FollowedSession'],
  ['DeathReport', 'DeathReport'],
  ['LogTail', 'LogTail'],
  ['Refusal', 'Refusal'],
])('openapi.json gives %s the fields and values of the type %s', (schema, type) => {
  expect(sorted(describeSchema('', schemas[schema]))).toEqual(sorted(describeType(type)));
});
