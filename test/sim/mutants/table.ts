import { handoverMutants } from './handovers.ts';
import { logMutants } from './log.ts';
import { memberMutants } from './members.ts';
import type { HeldElsewhere, Mutant } from './mutant.ts';
import { operationMutants } from './operations.ts';
import { requestMutants } from './requests.ts';
import { roomMutants } from './room.ts';
import { sessionMutants } from './sessions.ts';

export const mutants: readonly Mutant[] = [
  ...logMutants,
  ...roomMutants,
  ...handoverMutants,
  ...memberMutants,
  ...sessionMutants,
  ...requestMutants,
  ...operationMutants,
];

export const heldElsewhere: readonly HeldElsewhere[] = [
  {
    rule: 'one writer',
    what: 'the checksum',
    why: 'simulated files are torn, but their bytes are not damaged',
    tests: ['packages/session-log/src/files/session-log.test.ts'],
  },
  {
    rule: 'compaction',
    what: 'that a small surplus is freed only in a log that is half full',
    why: 'it decides how often a session is written, which no invariant limits',
    tests: ['packages/session-log/src/engine/background.more.test.ts'],
  },
  {
    rule: 'handover',
    what: 'that new requests wait for those at the former primary',
    why: 'without the wait a forwarded change is refused, which no invariant forbids',
    tests: ['test/sim/transcripts/former-primary-returns.txt'],
  },
  {
    rule: 'death',
    what: 'the proof by /proc',
    why: 'the simulator has no process table',
    tests: ['packages/supervisor/src/processes/death-watch.test.ts'],
  },
  {
    rule: 'supervisor',
    what: 'the listening socket that outlives a balancer',
    why: 'its queue is the kernel’s',
    tests: [
      'test/failover/supervisor/balancer-kill.long.test.ts',
      'packages/supervisor/src/processes/bind-port.test.ts',
    ],
  },
];
