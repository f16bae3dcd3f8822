import { test } from 'vitest';
import { hasProgram, startMemcached } from '../../../packages/session/testing/server.ts';
import { forTest } from '../../sessions/stores/servers.ts';
import { expectShareSparesSignedInUsers } from './canary-share.ts';

test.each(['memory', 'sealed'])("a canary's share takes no user who is signed in: %s", (store) =>
  expectShareSparesSignedInUsers(store),
);

test.skipIf(!hasProgram('memcached'))("a canary's share takes no user who is signed in: memcached", async () => {
  const { port } = await forTest(startMemcached());
  await expectShareSparesSignedInUsers(`memcached://127.0.0.1:${port}`);
});
