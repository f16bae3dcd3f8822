import { expect, test } from 'vitest';
import { optionNames } from './options.ts';
import { presetNames, presetValues } from './presets.ts';
import { resolveOptions } from './resolve-options.ts';

const resolve = (flags: Record<string, string[]>, values: Record<string, unknown> = {}) =>
  resolveOptions({
    flags: new Map(Object.entries(flags)),
    environment: {},
    file: { path: '/a/limpet.config.yaml', folder: '/a', values },
    folder: '/a',
  });

test('sets only known options and valid values in every preset', () => {
  for (const preset of presetNames) {
    expect(Object.keys(presetValues[preset]).filter((name) => !optionNames.some((one) => one === name))).toEqual([]);
    const { problems, origins } = resolve({ '--preset': [preset] });
    expect(problems, preset).toEqual([]);
    expect(Object.values(origins).filter((origin) => origin === `preset ${preset}`)).toHaveLength(
      Object.keys(presetValues[preset]).length,
    );
  }
});

test('applies presets after explicit values and before defaults, and lets the last one win', () => {
  const { settings, origins } = resolve({ '--preset': ['production', 'php'] }, { balancers: 3, preset: 'tomcat' });
  expect([settings.balancers, settings.log, settings.nodes]).toEqual([3, 'json', 1]);
  expect([origins.balancers, origins.log, origins.nodes]).toEqual(['file', 'preset production', 'default']);
  expect(settings.stickiness).toMatchObject([{ kind: 'learn', cookie: 'PHPSESSID' }, { kind: 'insert' }]);
  expect(resolve({ '--preset': ['php', 'express'] }).origins.stickiness).toBe('preset express');
});

test('suggests a name for an unknown preset', () => {
  expect(resolve({ '--preset': ['productoin', 'x'] }).problems).toEqual([
    '--preset: there is no preset productoin: did you mean production?',
    `--preset: there is no preset x: ${presetNames.join(', ')}`,
  ]);
});
