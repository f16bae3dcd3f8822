import type { SessionId } from '@limpet/core';
import { begin, openNode, read } from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import type { RepositoryEngine } from '../../../packages/session/src/stores.ts';
import type { RedisGroup } from '../../../packages/session/testing/redis-groups.ts';
import { forTest } from './servers.ts';

export const isServed = (node: RepositoryEngine, id: SessionId, n = 1): Promise<boolean> =>
  read(node, id).then(
    (values) => (values as { n: number } | null)?.n === n,
    () => false,
  );

export const isReached = (node: RepositoryEngine): Promise<boolean> =>
  begin(node, { n: 0 }).then(
    () => true,
    () => false,
  );

export const openNodes = async ({ url }: RedisGroup): Promise<readonly [RepositoryEngine, RepositoryEngine]> => [
  await forTest(openNode(url)),
  await forTest(openNode(url)),
];
