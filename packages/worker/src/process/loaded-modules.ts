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
  const prototype = Module.prototype as unknown as { _compile(code: string, file: string): unknown };
  const compile = prototype._compile;
  prototype._compile = function (this: LoadedModule, ...args) {
    const result = Reflect.apply(compile, this, args);
    for (const each of listeners) each(this, args[1]);
    return result;
  };
}
