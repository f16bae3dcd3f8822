import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf } from './source-text.ts';
import { readTree, repositoryRoot } from './tree.ts';

/** From the lowest to the highest. A folder may import only those before it. */
const foldersByPackage = {
  balancer: [
    ...[
      'rules',
      'limits',
      'log',
      'connection',
      'http',
      'static',
      'affinity',
      'state',
      'telemetry',
      'upstream',
      'pools',
    ],
    ...['compression', 'proxy', 'websocket', 'http1', 'http2', 'fast-lane', 'listener'],
  ],
  service: [
    ...['machine', 'files', 'records', 'copies', 'releases', 'permissions', 'https', 'systemd', 'target'],
    ...['front', 'upgrade', 'push', 'plan', 'install', 'backup', 'restore'],
  ],
};

test.each(Object.entries(foldersByPackage))('the folders of %s import downwards only', (name, folders) => {
  const imports = readTree(`${repositoryRoot}packages/${name}/src`)
    .filter(({ path }) => path.includes('/') && !path.includes('.test'))
    .flatMap(({ path, text }) =>
      [...importsOf(text)].filter((to) => to.startsWith('.')).map((to) => ({ path, to: posix.join(path, '..', to) })),
    );
  const levelOf = (path: string): number => folders.indexOf(path.split('/')[0] ?? '');
  expect(imports).not.toEqual([]);
  expect(imports.filter(({ path, to }) => levelOf(to) < 0 || levelOf(to) > levelOf(path))).toEqual([]);
});
