import { existsSync, lstatSync, readdirSync, statSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { attempt, LimpetError, messageOf } from '@limpet/core';
import { describeUntrusted, findUntrusted } from '@limpet/system';
import { findLine, show } from '../parsing/fields.ts';
import { parseJson } from '../parsing/json-text.ts';
import { parseYaml } from '../parsing/yaml-text.ts';
import { notUtf8, readText, textBytesMax, undecoded } from './text-files.ts';

export interface ConfigFile {
  readonly path: string;
  /** Relative paths in it are relative to this folder. */
  readonly folder: string;
  readonly values: Readonly<Record<string, unknown>>;
  /** The file or command that `limpet start` runs if it is given none. */
  readonly app?: string;
  /** Returns the line of the deepest key of a key path that exists in the file, or null. */
  readonly lineOf?: LineOf;
}

type LineOf = (keys: readonly string[]) => number | null;

interface ParsedConfig {
  readonly values: unknown;
  readonly lineOf?: LineOf;
}

const usualNames = [
  'limpet.config.yaml',
  'limpet.config.yml',
  'limpet.config.json',
  'limpet.config.jsonc',
  'limpet.config.mjs',
];

/** Gets the content of a configuration file. */
export interface ConfigLoader {
  readText(path: string): Promise<string>;
  /** Runs a module, and returns its default export. */
  importModule(path: string): Promise<unknown>;
}

/**
 * Loads a file in this process. Root loads only a file that nobody else can change. `appOwners` can change the app that the command
 * is to run. They decide what root runs anyway, so root also loads their files.
 */
export function loadInProcess(appOwners: readonly number[] = []): ConfigLoader {
  const assertTrusted = (path: string): void => {
    const untrusted = process.getuid?.() === 0 ? findUntrusted(path) : null;
    if (untrusted === null) return;
    if ([untrusted, lstatSync(path), statSync(path)].every(({ uid }) => appOwners.includes(uid))) return;
    const remedy = untrusted.uid === 0 ? 'fix that with chmod go-w' : 'run the command as that user';
    throw new Error(`${describeUntrusted(untrusted)}, so root does not trust it: ${remedy}`);
  };
  return {
    async readText(path) {
      assertTrusted(path);
      return readText(path);
    },
    async importModule(path) {
      assertTrusted(path);
      const url = pathToFileURL(path);
      // The query bypasses the module cache, so that a reload sees the changed file.
      url.searchParams.set('changed', String(statSync(path).mtimeMs));
      return (await import(url.href)).default;
    },
  };
}

/** Reads the named file, or else the default file in `folder`. Returns null if there is none. */
export async function readConfigFile(
  named: string | null,
  folder: string,
  loader = loadInProcess(),
): Promise<ConfigFile | null> {
  const found = named === null ? findConfigFiles(folder) : [named];
  const [path, second] = found;
  if (path === undefined) return null;
  if (second !== undefined) throw refuse(path, `there is ${second} as well: keep one, or name it with --config`);
  const { values, ...lines } = await load(path, loader);
  if (typeof values !== 'object' || values === null || Array.isArray(values)) {
    throw refuse(path, `it must hold one object with options as keys, such as { "nodes": 4 }`);
  }
  const [deep] = Object.entries(values).find(([, value]) => isTooDeep(value)) ?? [];
  if (deep !== undefined) throw refuse(path, `"${deep}" ${tooDeep}`);
  const isDamaged = (entry: unknown): boolean => 'lineOf' in lines && JSON.stringify(entry).includes(undecoded);
  const [damaged] = Object.entries(values).find(isDamaged) ?? [];
  if (damaged !== undefined) throw refuse(path, `${show(damaged)} has text that ${notUtf8}`);
  const file: ConfigFile = { path, folder: dirname(path), values: { ...values }, ...lines };
  const { app = null } = file.values;
  if (app === null) return file;
  if (typeof app === 'string' && app.trim() !== '') return { ...file, app };
  throw refuse(path, '"app" must be a file or a command, such as "server.js" or "npm start"');
}

/** Matches the default names in any letter case, because an ignored file would silently start the cluster with defaults. */
export function findConfigFiles(folder: string): readonly string[] {
  // If the folder cannot be listed, only the lower-case names are tried.
  const names = attempt(() => readdirSync(folder), usualNames);
  return usualNames
    .flatMap((usual) => names.filter((name) => name.toLowerCase() === usual))
    .map((name) => join(folder, name))
    .filter((path) => existsSync(path));
}

async function load(path: string, loader: ConfigLoader): Promise<ParsedConfig> {
  if (!existsSync(path)) throw refuse(path, 'there is no such file');
  const kind = extname(path).toLowerCase();
  try {
    if (kind === '.yaml' || kind === '.yml')
      return await parseYaml(await loader.readText(path), textBytesMax, depthMax);
    if (kind === '.json' || kind === '.jsonc') {
      const { value, keys } = parseJson(await loader.readText(path));
      return { values: value, lineOf: (wanted) => findLine(keys, wanted) };
    }
    if (kind === '.mjs') {
      if (!path.endsWith(kind)) throw new Error('Node loads a module only if .mjs is in lower case: rename the file');
      return { values: await loader.importModule(path) };
    }
  } catch (error) {
    // The parsers recurse, so the stack ends them before their result can be checked.
    if (error instanceof RangeError && kind !== '.mjs') throw refuse(path, `a value ${tooDeep}`, error);
    throw refuse(path, messageOf(error), error);
  }
  throw refuse(path, 'its name must end in .yaml, .json or .mjs');
}

/** No option is nested a quarter as deeply. Readers and messages walk a value by recursion. */
const depthMax = 32;

/** Also true of a value that contains itself, which a module can export. */
const isTooDeep = (value: unknown, depth = 0): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (depth === depthMax || Object.values(value).some((inner) => isTooDeep(inner, depth + 1)));

const tooDeep = `contains itself, or is nested more than ${depthMax} levels deep`;

const refuse = (file: string, why: string, cause?: unknown): LimpetError =>
  new LimpetError('LIMPET_CONFIG_FILE', { file, why }, cause);
