import fs from 'node:fs';
import { Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { attempt } from '@limpet/core';

// Saved before they are wrapped, so that these files do not count as the app's data.
const { readFileSync, realpathSync, statSync } = fs;

const scannedFilesMax = 2_000;

/** Matches the path of a module of Vite. */
export const vitePattern = /\/node_modules\/(?:rolldown-)?vite\/dist\//;

/** The package that a path or file URL belongs to, or an empty string. */
export const packageOf = (file: string): string => /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? '';

/** Node 20 has no hook for ES modules but a loader thread, so the inspector lists their URLs. That takes about 70 µs for each module. */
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
  const modules = withEsModules ? listEsModules().flatMap((url) => attempt(() => [fileURLToPath(url)], [])) : [];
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

/** A loaded file that has changed since this process started, or null. It goes by ctime, because rsync and tar set mtime back. */
export const findChangedModule = (): string | null =>
  listModules(true).find((file) => attempt(() => statSync(file).ctimeMs, 0) > performance.timeOrigin) ?? null;
