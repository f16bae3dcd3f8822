import type { Mutant } from './mutant.ts';

const rules = 'packages/supervisor/dist/rules/operations';

/** Starts, restarts and rollouts. These are played in the world of operations. */
export const operationMutants: readonly Mutant[] = [
  {
    name: 'a start that has failed is not tried again',
    rule: 'start',
    file: `${rules}/starts.js`,
    find: 'slot.nextStartAtMs = nowMs + retryMs;',
    replace: '',
    why: 'The node stays down, and nobody is told.',
  },
  {
    name: 'an old worker passes for a restarted one',
    rule: 'restart',
    file: `${rules}/restarts.js`,
    find: 'if (slot.incarnation === incarnation) {',
    replace: 'if (incarnation < 0) {',
    why: 'The command reports success while the old code runs.',
  },
  {
    name: 'a drain takes its node out of a restart',
    rule: 'restart',
    file: `${rules}/scaling.js`,
    find: 'drained: [...desired.now.drained, slot.id]',
    replace:
      'drained: [...desired.now.drained, slot.id], restarts: desired.now.restarts.filter(({ node }) => node !== slot.id)',
    why: 'If the drain is cancelled, the old code runs on after the restart has reported success.',
  },
  {
    name: 'the version of a rollback is given up',
    rule: 'rollout',
    file: `${rules}/rollout-steps.js`,
    find: 'restarts.everReady = true;',
    replace: 'restarts.everReady ||= false;',
    also: [{ file: `${rules}/machine.js`, find: 'retryMainVersion(step);', replace: '' }],
    why: 'If the database is down for a moment during the rollback, no version ever serves again.',
  },
  {
    name: 'a rollout ends before the old nodes have',
    rule: 'rollout',
    file: `${rules}/rollout-move.js`,
    find: 'isSourceDown: !state.slots.some(',
    replace: 'isSourceDown: true || !state.slots.some(',
    why: 'A script deletes the old release while a process still runs it.',
  },
  {
    name: 'the next worker of a single node starts while the last one ends',
    rule: 'single node',
    file: `${rules}/stop-first.js`,
    find: "if (source === 'down')",
    replace: "if (source !== 'starting')",
    why: 'The new process misses what the old one saves at its end.',
  },
  {
    name: 'a changeover does not wait for the requests of the old worker',
    rule: 'single node',
    file: `${rules}/rollout-changeover.js`,
    find: "beginStandby(step, from, step.options.drainMs, { kind: 'change-over', rollout });",
    replace: 'changeOver(step, rollout, from.nodes);',
    why: 'Two processes serve at once, each with its own memory.',
  },
  {
    name: 'a deploy reports success when its version is the main one',
    rule: 'verdict',
    file: 'packages/core/dist/protocol/verdicts.js',
    find: 'rollout === null && versions[0]?.name === name',
    replace: 'versions[0]?.name === name',
    why: 'The version may not even have started, and can still be rolled back.',
  },
  {
    name: 'an edited job does not wait for its run under another name',
    rule: 'jobs',
    file: 'packages/supervisor/dist/rules/job-machine.js',
    find: 'other.run?.awaitedBy?.includes(job.name)',
    replace: 'false',
    why: 'The job runs twice at once.',
  },
  {
    name: 'the only node does not wait for the jobs',
    rule: 'jobs',
    file: `${rules}/stop-first.js`,
    find: "others === 'ending' || hasJobs",
    replace: "others === 'ending'",
    why: 'The new version migrates the database under a worker with the old code.',
  },
];
