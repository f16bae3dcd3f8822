import { nodeIdAt } from '@limpet/core';
import { describeEngine } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import { LogMembers } from './members.ts';

const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];

describeEngine('session log', () => {
  const members = new LogMembers();
  const { engine } = members.start(n1);
  for (const id of [n2, n3]) members.start(id);
  members.publish([n1, n2, n3]);
  const { idleMs, absoluteMs, keyLifeMs } = members;
  return {
    engine,
    idleMs,
    absoluteMs,
    keyLifeMs,
    advance: (ms) => members.advance(ms),
    stop: () => members.stop(),
  };
});
