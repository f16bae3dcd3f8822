import { tmpdir } from 'node:os';
import { relative } from 'node:path';

// What the loaders that compile an app use for themselves. None of it is data of the app, so it does not end a trial.

const temporaryFolder = tmpdir();
const temporaryCachePattern = new RegExp(
  `^(?:(?:tsx|tsx-cache|swc-node|v8-compile-cache)-${process.geteuid?.()}|esbuild-[\\da-f]{64}|(?:node-)?jiti)(?:/|$)`,
);
const packageCachePattern = /\/node_modules\/\.cache\/(?:@babel\/register|jiti)(?:\/|$)/;

/** The folder of tsx also has the socket on which it looks for its command. */
export const isLoaderCache = (path: string): boolean =>
  temporaryCachePattern.test(relative(temporaryFolder, path)) || packageCachePattern.test(path);

/** Whether the program, thread or addon is a compiler, or the hash function for the cache of swc. */
export const isLoaderHelper = (file: string): boolean =>
  /\/node_modules\/(?:@?esbuild|@swc\/core[\w-]*|@node-rs\/xxhash[\w-]*|@oxc-(?:node|resolver)|@babel\/register)\//.test(
    file,
  );
