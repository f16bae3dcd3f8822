import { readdirSync } from 'node:fs';
import { delimiter } from 'node:path';
import { onModuleLoaded } from './loaded-modules.ts';

const variable = 'NODE_APP_INSTANCE';

/**
 * The package `config` takes NODE_APP_INSTANCE for a request to load files such as `default-0.json`. Without them it warns, and in strict
 * mode it throws. Limpet has set the variable, not the user, so `config` does not see it unless there is such a file. The package reads it
 * once, after its first module has loaded and before any of the app's code runs. All later reads get the number.
 */
export function hideInstanceFromConfig(): void {
  let isMet = false;
  onModuleLoaded((_, file) => {
    // Apps load `config/defer.js` and its like by themselves, also long before the package.
    if (isMet || !/\/node_modules\/config\/(?:parser|lib\/util)\.js$/.test(file)) return;
    isMet = true;
    if (hasInstanceFile(process.env[variable])) return;
    const { env } = process;
    const restore = (): undefined => {
      if (process.env === hiding) process.env = env;
    };
    const hiding = new Proxy(env, {
      get: (_, name) => (name === variable && process.env === hiding ? restore() : Reflect.get(env, name)),
      set: (_, name, value) => Reflect.set(env, name, value),
    });
    process.env = hiding;
    setImmediate(restore);
  });
}

function hasInstanceFile(instance: string | undefined): boolean {
  const argument = process.argv.find((word) => word.startsWith('--NODE_CONFIG_DIR='))?.replace(/^.*?=/, '');
  return (argument || process.env.NODE_CONFIG_DIR || 'config').split(delimiter).some((folder) => {
    try {
      return readdirSync(folder).some((name) => name.includes(`-${instance}.`));
    } catch {
      return false;
    }
  });
}
