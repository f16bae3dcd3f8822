import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readConfigFile } from '../../packages/config/src/options/config-file.ts';
import { configKeys, configSchema, flagOf, optionNames, options } from '../../packages/config/src/options/options.ts';
import { resolveOptions } from '../../packages/config/src/options/resolve-options.ts';
// @ts-expect-error: a script without types
import { configurationPage, schemaFile } from '../../scripts/pages/write-configuration.mjs';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const page = read('docs/configuration.md');
const backends = read('docs/backends.md');
// One key may be written as text or as a number.
const fits = new Ajv({ allowUnionTypes: true, strictTypes: false }).compile(configSchema);

const problemsOf = (values: Record<string, unknown>): readonly string[] =>
  resolveOptions({ flags: new Map(), environment: {}, folder: '/a', file: { path: 'file', folder: '/a', values } })
    .problems;

describe('the page of options', () => {
  test('equals what `npm run docs` writes, and so does the schema', () => {
    expect(page).toBe(configurationPage());
    expect(read('packages/limpet/config.schema.json')).toBe(schemaFile());
  });

  test('has a row for every option', () => {
    expect(optionNames.map(flagOf).filter((flag) => !page.includes(`\n| \`${flag}\` |`))).toEqual([]);
  });

  test('has only examples that the commands and the schema accept', () => {
    const examples = [...`${page}${backends}`.matchAll(/^```(?:yaml|json)\n(.*?)^```$/gms)].map(([, text = '']) =>
      parse(text, { merge: true }),
    );
    expect(examples.length).toBeGreaterThan(3);
    for (const example of examples) {
      expect(problemsOf(example)).toEqual([]);
      expect(fits(example), JSON.stringify(fits.errors)).toBe(true);
    }
  });

  test('shows mistakes in the words of the command', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'limpet-page-'));
    const upstream = { n1: { url: 'http://10.0.0.5', wieght: 2 } };
    writeFileSync(join(folder, 'limpet.config.yaml'), stringify({ balancers: 40, pools: { shop: { upstream } } }));
    const file = await readConfigFile(null, folder);
    const { problems } = resolveOptions({ flags: new Map(), environment: { LIMPET_PORT: '70000' }, folder, file });
    rmSync(folder, { recursive: true });
    expect(page).toContain(problems.map((problem) => `  - ${problem.replace(folder, '/srv/shop')}`).join('\n'));
  });
});

describe('the schema of the configuration', () => {
  test('accepts every default', () => {
    const written = configKeys.flatMap((name) => {
      const { byDefault, reader } = options[name];
      if (byDefault === null || byDefault === '') return [];
      return [[name, reader.placeholder === '<json>' ? JSON.parse(byDefault) : parse(byDefault)]];
    });
    const values = Object.fromEntries(written);
    expect(Object.keys(values).length).toBeGreaterThan(40);
    expect(problemsOf(values)).toEqual([]);
    expect(fits(values), JSON.stringify(fits.errors)).toBe(true);
  });

  test.each([
    [{ nodes: 0 }],
    [{ port: '80 ' }],
    [{ prot: 80 }],
    [{ idle: 'soon' }],
    [{ log: 'loud' }],
    [{ preset: 'prod' }],
    [{ upstream: { n1: { weight: 2 } } }],
    [{ upstream: { n1: { url: 'ftp://a' } } }],
    [{ stickiness: { kind: 'learn', cookies: 'a' } }],
    [{ healthCheck: { path: '/', fall: 0 } }],
    [{ pools: { shop: { upstream: { n1: 'http://a' }, host: 'a' } } }],
    [{ pools: { shop: {} } }],
  ])('refuses %j', (values) => {
    expect(fits(values)).toBe(false);
  });
});
