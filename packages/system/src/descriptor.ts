import { closeSync, openSync } from 'node:fs';

/** `openSync` for a `using` declaration. Do not declare a `FileHandle` with `await using`: under Yarn's Plug'n'Play it is not disposable. */
export function openDescriptor(...args: Parameters<typeof openSync>): Disposable & { readonly fd: number } {
  const fd = openSync(...args);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}
