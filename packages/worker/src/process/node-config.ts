import { readdirSync } from 'node:fs';
import { delimiter } from 'node:path';
import { attempt } from '@limpet/core';
import { onModuleLoaded } from './loaded-modules.ts';

const variable = 'NODE_APP_INSTANCE';

/**
 * The package `config` takes NODE_APP_INSTANCE for a request to load files such as `default-0.json`. Without them it warns, and in strict
 * mode it throws. Limpet has set the variable, not the user, so `config` does not see it unless there is such a file. All other code does.
 */
export function hideInstanceFromConfig(): void {
  // From version 5 on the package is an ES module, whose loading Limpet cannot see.
  let isHidden = process.env.NODE_CONFIG_STRICT_MODE !== undefined;
  if (isHidden) hideOnce();
  onModuleLoaded((_, file) => {
    if (isHidden || !/\/node_modules\/config\/(?:parser|lib\/util)\.js$/.test(file)) return;
    isHidden = true;
    hideOnce();
  });
}

/** Stands in for `process.env`, which cannot have a getter, until the package's function `initParam` has asked for the variable. */
function hideOnce(): void {
  const { env } = process;
  const watched: NodeJS.ProcessEnv = new Proxy(env, {
    get(_, name) {
      if (name !== variable || !String(new Error().stack).includes('initParam')) return Reflect.get(env, name);
      if (process.env === watched) process.env = env;
      return hasInstanceFile(env[variable]) ? env[variable] : undefined;
    },
    set: (_, name, value) => Reflect.set(env, name, value),
  });
  process.env = watched;
}

function hasInstanceFile(instance: string | undefined): boolean {
  const argument = process.argv.find((word) => word.startsWith('--NODE_CONFIG_DIR='))?.replace(/^.*?=/, '');
  return (argument || process.env.NODE_CONFIG_DIR || 'config')
    .split(delimiter)
    .some((folder) => attempt(() => readdirSync(folder), []).some((name) => name.includes(`-${instance}.`)));
}
