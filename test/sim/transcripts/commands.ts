import { kinds, methodOf } from '../cluster/client.ts';
import type { RequestKind } from '../cluster/wire.ts';
import { nodeOf, ScriptedCluster } from './scripted-cluster.ts';

type ScriptCommand = readonly [pattern: RegExp, act: (story: ScriptedCluster, ...words: string[]) => unknown];

const commands: readonly ScriptCommand[] = [
  [/^u(\d) has a session on (.+)$/, (story, user, nodes) => story.signIn(Number(user), nodes.split(' '))],
  [
    new RegExp(
      `^u(\\d) sends (\\w+): (${Object.keys(kinds).join('|')})(, replayable)?(?:, takes (\\d+) ms)?(?:, via (b\\d))?$`,
    ),
    (story, user, tag, word, replayable, ms, via) => {
      const kind = word as RequestKind;
      const ask = { kind, tag, method: methodOf(kind), declared: replayable !== '', workMs: Number(ms) };
      story.request(Number(user), ask, via || 'b1');
    },
  ],
  [/^wait (\d+) ms$/, (story, ms) => story.pass(Number(ms))],
  [/^kill (n\d) after its next write$/, (story, name) => story.worker(name).files.killInChange(0, (length) => length)],
  [
    /^kill (n\d) within its next write$/,
    (story, name) => story.worker(name).files.killInChange(0, (length) => length - 1),
  ],
  [
    /^kill ((?: ?(?:[nb]\d|supervisor))+)$/,
    (story, names) => {
      for (const name of names.split(' '))
        (name === 'supervisor' ? story.world.supervisor : story.peer(name))?.process.kill();
    },
  ],
  [/^start supervisor$/, ({ world }) => world.startSupervisor()],
  [
    /^start (n.+)$/,
    ({ world }, names) => {
      for (const name of names.split(' ')) world.spawn(nodeOf(name));
    },
  ],
  [
    /^stop (n\d) for (\d+) ms$/,
    (story, name, ms) => story.world.scheduler.stop(story.worker(name).process, Number(ms)),
  ],
  [/^delay views to ([nb]\d) by (\d+) ms$/, (story, name, ms) => story.peer(name).control.lag(Number(ms))],
  [/^drain (n\d)$/, ({ world }, name) => world.drain(nodeOf(name))],
  [/^undrain (n\d)$/, ({ world }, name) => world.undrain(nodeOf(name))],
  [
    /^the logs (are full|have room)$/,
    ({ world }, state) => {
      world.fileSystem.room = state === 'are full' ? 0 : Number.POSITIVE_INFINITY;
    },
  ],
];

/** Runs the first command of a script. */
export async function begin(line: string): Promise<ScriptedCluster> {
  const [, nodes, copies = 2] = /^cluster of (\d) nodes(?:, (\d) copy)?$/.exec(line) ?? [];
  if (nodes === undefined) throw new Error(`a script begins with its cluster, not with: ${line}`);
  const story = new ScriptedCluster({ nodes: Number(nodes), copies: Number(copies) });
  await story.start();
  return story;
}

export async function run(story: ScriptedCluster, line: string): Promise<void> {
  for (const [pattern, act] of commands) {
    const words = pattern.exec(line)?.slice(1);
    if (words === undefined) continue;
    await act(story, ...words.map((word) => word ?? ''));
    return story.pass();
  }
  throw new Error(`unknown command: ${line}`);
}
