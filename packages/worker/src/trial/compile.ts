import { existsSync, readFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import Module, { createRequire, stripTypeScriptTypes } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { compileFunction } from 'node:vm';
import { attempt } from '@limpet/core';
import { listCertainLoads } from './certain-loads.ts';

// Compiles a file through the loaders of this process, and runs none of it.

export interface CompileFault {
  /** The file, or one that it imports. */
  readonly file: string;
  readonly error: unknown;
}

interface SoundFile {
  /** The specifiers that it certainly loads. */
  readonly loads: readonly string[];
  /** Node's error for one of them that is a package, and is not installed. */
  readonly missing?: unknown;
}

export type Compiled = SoundFile | { readonly fault: CompileFault };

/** What Node's types lack. */
interface ModuleInternals {
  readonly prototype: { _compile(code: string, file: string, format?: string): unknown };
}

const node = Module as unknown as ModuleInternals;
const wrapperParameters = ['exports', 'require', 'module', '__filename', '__dirname'];
const packagePattern = /^(?:@[\w.-]+\/)?\w[\w.-]*(?:\/|$)/;

/** Empty if the file cannot be read. */
export const readSource = (file: string): string => attempt(() => readFileSync(file, 'utf8'), '');

/** A file is sound if it compiles as CommonJS or as an ES module. Node decides which it is only when it loads the file. */
export async function compileFile(file: string): Promise<Compiled> {
  const asCommonJs = compileCommonJs(file);
  if (asCommonJs === 'es-module') return compileModule(file);
  const mayBeModule = 'fault' in asCommonJs && !isFinal(asCommonJs.fault);
  return mayBeModule ? retryAsModule(file, asCommonJs) : asCommonJs;
}

/** For a file that has failed as CommonJS. That failure stands if Node does not take the file for an ES module. */
async function retryAsModule(file: string, asCommonJs: Compiled): Promise<Compiled> {
  const asModule = await compileModule(file);
  return 'fault' in asModule || modules.has(pathToFileURL(file).href) ? asModule : asCommonJs;
}

async function compileModule(file: string): Promise<Compiled> {
  const fault = await linkModule(file);
  if (fault !== null && isFaultOfText(fault.error)) return { fault };
  const loads = listCertainLoads(readSource(file), 'module');
  const { code, message } = Object(fault?.error);
  // Node has the same code for a missing file, which the app may write at its start.
  const isMissing = code === 'ERR_MODULE_NOT_FOUND' && message.startsWith('Cannot find package');
  return { loads, missing: isMissing ? fault?.error : undefined };
}

/** Some packages let an app require its own folders without `./`. */
const mayBeAlias = (specifier: string): boolean => specifier.includes('/') && existsSync(specifier.replace(/\/.*/, ''));

function findMissingPackage(file: string, specifiers: readonly string[]): unknown {
  for (const specifier of specifiers.filter((one) => packagePattern.test(one) && !mayBeAlias(one))) {
    try {
      createRequire(file).resolve(specifier);
    } catch (error) {
      if (Object(error).code === 'MODULE_NOT_FOUND') return error;
    }
  }
  return undefined;
}

/** JSON is no ES module, and Node's own TypeScript would overlook an error of types that ts-node has found. */
const isFinal = ({ file, error }: CompileFault): boolean => file.endsWith('.json') || Object(error).name === 'TSError';

/** Every hook for `require` hands its result to `_compile`, which would run it. */
function compileCommonJs(file: string): Compiled | 'es-module' {
  if (/\.m[jt]s$/.test(file)) return 'es-module';
  const { _compile } = node.prototype;
  let compiled: Compiled | 'es-module' = { loads: [] };
  node.prototype._compile = function compileOnly(...args) {
    const [given, filename, format] = args;
    // A loader may load parts of itself meanwhile.
    if (filename !== file) return Reflect.apply(_compile, this, args);
    compiled = 'es-module';
    if (format?.startsWith('module')) return undefined;
    const code = format?.endsWith('typescript') ? stripTypeScriptTypes(given) : given;
    compileFunction(code, wrapperParameters, { filename });
    const loads = listCertainLoads(code, 'script');
    compiled = { loads, missing: findMissingPackage(file, loads) };
    return undefined;
  };
  const require = createRequire(file);
  const wasLoaded = file in require.cache;
  try {
    require(file);
    return compiled;
  } catch (error) {
    return Object(error).code === 'ERR_REQUIRE_ESM' ? 'es-module' : { fault: { file, error } };
  } finally {
    node.prototype._compile = _compile;
    // An import of the file would find it without its exports.
    if (!wasLoaded) delete require.cache[file];
  }
}

const stopMark = 'limpet: linked';
const dataUrl = (code: string): string => `data:text/javascript,${encodeURIComponent(code)}`;

/** The ES modules that V8 has compiled. An earlier file may have imported this one, and V8 parses each only once. */
const modules = new Set<string>();
let unparsed: string | null = null;
const session = new Session();
session.on('Debugger.scriptParsed', ({ params }) => params.isModule && modules.add(toUrl(params.url)));
session.on('Debugger.scriptFailedToParse', ({ params }) => {
  if (params.isModule) unparsed = toUrl(params.url);
});
session.connect();
session.post('Debugger.enable');
session.post('Debugger.setSkipAllPauses', { skip: true });

/** Node names a module by its path if it has stripped its types. */
function toUrl(name: string): string {
  return name.startsWith('/') ? pathToFileURL(name).href : name;
}

/** Node compiles and links all imports of a module before it runs the first. Here the first one throws, so no other runs. */
async function linkModule(file: string): Promise<CompileFault | null> {
  const url = pathToFileURL(file).href;
  const imports = [dataUrl(`throw '${stopMark}';`), url].map((one) => `import ${JSON.stringify(one)};`);
  unparsed = null;
  const error: unknown = await import(dataUrl(imports.join(''))).catch((thrown) => thrown);
  const culprit = (unparsed as string | null)?.startsWith('file:') ? fileURLToPath(String(unparsed)) : file;
  return error === stopMark ? null : { file: culprit, error };
}

/** Node's other errors, such as an unknown extension, may be due to a loader that the app's own code registers. */
function isFaultOfText(error: unknown): boolean {
  const code = String(Object(error).code);
  return !code.startsWith('ERR_') || code === 'ERR_INVALID_TYPESCRIPT_SYNTAX';
}
