import Module from 'node:module';

/** A CommonJS module whose code has just run. A listener may replace its exports. */
export interface LoadedModule {
  exports: unknown;
}

type ModuleListener = (module: LoadedModule, file: string) => void;

const listeners: ModuleListener[] = [];

/** Calls `listener` for each CommonJS module that is loaded from now on. `import` loads these through `_compile` too. */
export function onModuleLoaded(listener: ModuleListener): void {
  if (listeners.push(listener) > 1) return;
  const prototype = Module.prototype as unknown as {
    _compile(code: string, file: string, ...rest: unknown[]): unknown;
  };
  const compile = prototype._compile;
  prototype._compile = function (this: LoadedModule, code, file, ...rest) {
    const result = Reflect.apply(compile, this, [withYoungEnd(code, file), file, ...rest]);
    for (const each of listeners) each(this, file);
    return result;
  };
}

/**
 * express-session writes a function straight into `res.end`, so a new worker keeps its first 15,000 requests in the old generation, and
 * pauses for each scavenge (DESIGN.md). The edit has the same meaning and the same length, so stack traces and coverage stay right.
 */
const withYoungEnd = (code: string, file: string): string =>
  /[\\/]express-session[\\/]index\.js$/.test(file)
    ? code.replace(' res.end = function end(', 'res.end=0||function end(')
    : code;
