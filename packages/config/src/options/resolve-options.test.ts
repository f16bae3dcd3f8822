import { expect, test } from 'vitest';
import { configSchema, namesOf, optionNames } from './options.ts';
import { type OptionSources, resolveOptions } from './resolve-options.ts';

const resolve = (given: Partial<OptionSources>) =>
  resolveOptions({ flags: new Map(), environment: {}, file: null, folder: '/a', ...given });
const inFile = (values: Record<string, unknown>) => ({ file: { path: 'file', folder: '/a', values } });

test('accepts both names of an option as flag, variable and key', () => {
  const sources: Partial<OptionSources>[] = [
    { flags: new Map([['--hang-timeout', ['7s']]]) },
    { flags: new Map([['--hang-kill', ['7s']]]), environment: { LIMPET_HANG_TIMEOUT: '9s' } },
    { environment: { LIMPET_HANG_TIMEOUT: '7s' } },
    { environment: { LIMPET_HANG_TIMEOUT: '', LIMPET_HANG_KILL: '7s' }, ...inFile({ hangTimeout: '9s' }) },
    inFile({ 'hang-timeout': '7s' }),
    inFile({ hangKill: '7s' }),
  ];
  for (const given of sources) {
    const { settings, problems } = resolve(given);
    expect([settings.hangKill, problems]).toEqual([7000, []]);
    expect(settings).not.toHaveProperty('hangTimeout');
  }
  expect(configSchema).toHaveProperty('properties.hangTimeout');
});

test('reports a problem under the name that was written, and refuses a file with both names', () => {
  expect(resolve(inFile({ hangTimeout: 'soon' })).problems.join()).toContain('"hangTimeout" in file');
  expect(resolve(inFile({ hangKill: '7s', hangTimeout: '9s' })).problems).toEqual([
    '"hangTimeout" in file is the same key as hangKill: keep one of them',
  ]);
});

test('gives no name to two options', () => {
  const names = optionNames.flatMap(namesOf);
  expect(new Set(names).size).toBe(names.length);
});

test.each([
  ['sessionSync needs keepSessions on', { sessionSync: '1s', keepSessions: 'off' }],
  ['tlsCiphers needs TLS', { tlsCiphers: 'ECDHE-RSA-AES128-GCM-SHA256' }],
])('reports that %s', (problem, values) => {
  expect(resolve(inFile(values)).problems).toEqual([expect.stringContaining(problem)]);
});
