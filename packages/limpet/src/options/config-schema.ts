import { describe } from '../parsing/fields.ts';
import type { Schema } from '../parsing/reader.ts';
import { configKeys, namesOf, options } from './options.ts';

/** Editors use this schema to complete and validate a configuration file. */
export const configSchema: Schema = {
  $schema: 'http://json-schema.org/draft-07/schema#',
  title: 'Limpet: limpet.config.yaml, limpet.config.json',
  type: 'object',
  properties: {
    $schema: { type: 'string' },
    ...Object.fromEntries(
      configKeys.flatMap((name) => namesOf(name).map((key) => [key, describe(options[name])] as const)),
    ),
  },
  patternProperties: { '^x-': true },
  additionalProperties: false,
};
