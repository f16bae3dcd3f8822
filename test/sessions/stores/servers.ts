import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { openNode, until } from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import type { RepositoryEngineOptions } from '../../../packages/session/src/stores.ts';
import type { TestServer } from '../../../packages/session/testing/server.ts';

/** Stops the server at the end of the test. */
export async function forTest<T extends { stop(): unknown }>(starting: Promise<T>): Promise<T> {
  const started = await starting;
  onTestFinished(async () => void (await started.stop()));
  return started;
}

export const urlOf = ({ port }: { readonly port: number }, login = ''): string => `redis://${login}127.0.0.1:${port}`;

/** The engine of one node, and its log. */
export async function openLogged(url: string, options: Partial<RepositoryEngineOptions> = {}) {
  const log: string[] = [];
  const node = await forTest(openNode(url, { report: (text) => log.push(text), ...options }));
  const logged = (pattern: RegExp) => until(() => log.some((line) => pattern.test(line)), `${pattern} in the log`);
  return { node, log, logged };
}

/** A module for `--store`. `client`: an expression that uses `library`. */
export function writeClientModule({ folder }: TestServer, name: 'ioredis' | 'redis', client: string): string {
  const file = join(folder, `${name}.mjs`);
  writeFileSync(file, `import library from '${import.meta.resolve(name)}';\nexport default () => ${client};\n`);
  return file;
}
