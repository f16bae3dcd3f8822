import { test } from 'vitest';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { forTest } from '../../sessions/stores/servers.ts';
import { expectShareSparesSignedInUsers } from './canary-share.ts';

test("a canary's share takes no user who is signed in: buddy", () => expectShareSparesSignedInUsers('buddy'));

test.skipIf(!hasProgram('redis-server'))("a canary's share takes no user who is signed in: Redis", async () => {
  const { port } = await forTest(startRedis());
  await expectShareSparesSignedInUsers(`redis://127.0.0.1:${port}`);
});
