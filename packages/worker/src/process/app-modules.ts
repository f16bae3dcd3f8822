import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { Session } from 'node:inspector';
import Module, { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { attempt, type CodeChanges } from '@limpet/core';

// Saved before they are wrapped, so that these files do not count as the app's data.
const { readFileSync, realpathSync, statSync } = fs;

const scannedFilesMax = 2_000;

/** Matches the path of a module of Vite. */
export const vitePattern = /\/node_modules\/(?:rolldown-)?vite\/dist\//;

/** The package that a path or file URL belongs to, or an empty string. */
export const packageOf = (file: string): string => /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? '';

/** The inspector lists the URLs of ES modules, so no hook runs in the app's imports. That takes about 70 µs for each module. */
export function listEsModules(): readonly string[] {
  const urls: string[] = [];
  const session = new Session();
  session.on('Debugger.scriptParsed', ({ params }) => params.isModule && urls.push(params.url));
  session.connect();
  session.post('Debugger.enable');
  session.disconnect();
  return urls;
}

const listCommonJs = (): readonly string[] => Object.keys(createRequire(import.meta.url).cache);

/** The files of all modules that this thread has loaded, except Limpet's own. */
function listModules(withEsModules: boolean): readonly string[] {
  // Node names a module by its path if it has stripped its types.
  const toFile = (url: string): string[] => attempt(() => [url.startsWith('/') ? url : fileURLToPath(url)], []);
  const modules = withEsModules ? listEsModules().flatMap(toFile) : [];
  const limpetFolder = fileURLToPath(new URL('.', import.meta.url));
  return [...listCommonJs(), ...modules].filter((file) => !file.startsWith(limpetFolder));
}

/** Whether a loaded file of the app's own package has such code. That code may not have run yet. */
export function appMentions(pattern: RegExp): boolean {
  const entry = attempt(() => realpathSync(process.argv[1] ?? ''), '');
  const hasMention = (file: string): boolean => pattern.test(attempt(() => readFileSync(file, 'utf8'), ''));
  if (hasMention(entry)) return true;
  const isOwn = (file: string): boolean => /\.[cm]?[jt]sx?$/.test(file) && packageOf(file) === packageOf(entry);
  return listModules(!listCommonJs().includes(entry)).filter(isOwn).slice(0, scannedFilesMax).some(hasMention);
}

/** It goes by ctime, because rsync and tar set mtime back. Zero for a file that is gone. */
const writtenAt = (file: string): number => attempt(() => statSync(file).ctimeMs, 0);

/** When the first of these files was written; the present time if there is none. */
export const findFirstWrite = (files: readonly string[]): number =>
  files.reduce((first, file) => Math.min(first, writtenAt(file)), Date.now());

/** The loaded files that have changed since this process started. */
export const listChangedModules = (): readonly string[] =>
  [...new Set(listModules(true))].filter((file) => writtenAt(file) > performance.timeOrigin);

export const isOwnFile = (file: string): boolean => !file.includes('/node_modules/');

const digestOf = (hook: unknown): string => createHash('sha256').update(String(hook)).digest('base64url');

/** A digest of what packages such as module-alias change, so that `require` finds the app's own files by a package's name. */
export const describeResolver = (): string =>
  digestOf(
    ['_resolveFilename', '_nodeModulePaths', '_findPath', 'globalPaths'].map((name) => Reflect.get(Module, name)),
  );

/** A digest of the function with which `require` loads each extension. */
export function describeRequireHooks(): CodeChanges['hooks'] {
  const { extensions } = createRequire(import.meta.url);
  // tsx hides some of its extensions.
  return Object.fromEntries(Object.getOwnPropertyNames(extensions).map((name) => [name, digestOf(extensions[name])]));
}

/** Leaves out the entry file, because the next version may have another one. */
export function describeChanges(changed: readonly string[]): CodeChanges {
  const entry = attempt(() => realpathSync(process.argv[1] ?? ''), '');
  const files = changed.filter((file) => file !== entry && isOwnFile(file)).slice(0, scannedFilesMax);
  return { files, resolver: describeResolver(), hooks: describeRequireHooks() };
}
