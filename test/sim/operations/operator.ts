import { type CommandVerdict, nodeIdAt, verdicts } from '@limpet/core';
import type { DesiredState, NewVersion, OperationCommand, OperationEffect } from '@limpet/supervisor';
import type { OperationsSupervisor } from './supervisor.ts';
import type { ModelWorker } from './worker.ts';
import type { OperationsWorld } from './world.ts';

/** As in long-running-command.ts. */
const pollMs = 200;

/** How often each command is drawn. */
const ofOneNode = { restart: 2, 'restart all': 3, deploy: 6, rollback: 2, recall: 1, drain: 1 };
const ofAny = { ...ofOneNode, recall: 2, drain: 4, undrain: 3, scale: 4, canary: 2 };
export type CommandName = keyof typeof ofAny;

/** A command that the supervisor has accepted. */
interface AcceptedCommand {
  readonly verdict: CommandVerdict;
  /** What contradicts the command's success, or null. */
  findUntruth(): string | null;
  /** What contradicts this failure, or null. */
  findFalseFailure?(why: string): string | null;
}

/** Runs commands as the command line does, and compares each verdict with the processes. This is the check `verdict`. */
export class Operator {
  /** The commands that have not ended, each as it would be typed. */
  readonly running = new Set<{ readonly line: string }>();
  readonly #world: OperationsWorld;
  #versions = 1;
  /** When the last command was given that has had an effect. */
  #givenAtMs = -1;

  constructor(world: OperationsWorld) {
    this.#world = world;
  }

  draw(supervisor: OperationsSupervisor): void {
    const { rng, settings } = this.#world;
    const name = settings.staysSingle ? rng.weighted(ofOneNode) : rng.weighted(ofAny);
    // The status does not say which restart has stopped, and the next one clears that. A command that has not polled in between misses it.
    const isUnread =
      supervisor.status.abandonedRestart !== undefined &&
      [...this.running].some(({ line }) => line.startsWith('limpet restart'));
    if (!isUnread || !name.startsWith('restart')) this.run(supervisor, name);
  }

  run(supervisor: OperationsSupervisor, name: CommandName): void {
    const world = this.#world;
    const command = this.#plan(name);
    const entry = { line: describe(command) };
    const beganAtMs = world.nowMs;
    const before = { workers: [...world.workers], desired: world.disk.desired };
    const isCalm =
      this.running.size === 0 &&
      isWhole(world, supervisor) &&
      before.workers.every(isSound) &&
      // A kept version ends by itself.
      before.desired.versions.every(({ kept }) => kept === undefined);
    world.log.line('operator', entry.line);
    world.count('commands');
    const effects = supervisor.step(command);
    if (!supervisor.process.isAlive) return;
    const refusal = effects.find((effect) => effect.kind === 'refused');
    if (effects.length > (refusal ? 1 : 0)) this.#givenAtMs = beganAtMs;
    if (refusal !== undefined) {
      world.log.line('operator', `${entry.line}: refused: ${refusal.error.message}`);
      world.count('commands refused');
      return;
    }
    if (name === 'restart all') supervisor.jobs.step({ kind: 'nodes-restart' });
    if (!supervisor.process.isAlive) return;
    if (this.running.size > 0) world.count('commands that overlap');
    const accepted = this.#accept(command, effects, before);
    this.running.add(entry);
    // A command ends with an error when its supervisor dies.
    supervisor.process.whenDead(() => this.running.delete(entry));
    const poll = (): void => {
      const { status } = supervisor;
      const why = accepted.verdict.failure(status);
      if (why === null && !accepted.verdict.isDone(status)) {
        world.scheduler.at(pollMs, supervisor.thread, poll);
        return;
      }
      this.running.delete(entry);
      world.log.line('operator', `${entry.line}: ${why ?? 'done'}`);
      world.count(why === null ? 'commands done' : 'commands failed');
      const hasCause = !isCalm || world.troubleAtMs >= beganAtMs || this.#givenAtMs > beganAtMs;
      const untruth =
        why === null ? accepted.findUntruth() : hasCause ? accepted.findFalseFailure?.(why) : 'nothing has gone wrong';
      if (untruth) world.fail('verdict', `"${entry.line}" says "${why ?? 'done'}", but ${untruth}`);
    };
    world.scheduler.at(1, supervisor.thread, poll);
  }

  #plan(name: CommandName): OperationCommand {
    const world = this.#world;
    const { rng, settings } = world;
    const { versions, drained } = world.disk.desired;
    const node = rng.chance(0.95) ? rng.pick(versions.flatMap(({ nodes }) => nodes)) : nodeIdAt(1 + rng.int(6));
    switch (name) {
      case 'drain':
        return { kind: name, node };
      case 'undrain':
        return {
          kind: name,
          node: drained.length > 0 && (world.isHealed || rng.chance(0.8)) ? rng.pick(drained) : node,
        };
      case 'restart':
        return { kind: name, node, drainMs: null, folder: undefined };
      case 'restart all': {
        const folder = world.isHealed || rng.chance(0.6) ? world.release() : versions[0].folder;
        return { kind: 'restart', node: null, drainMs: null, folder };
      }
      case 'scale':
        return { kind: name, count: 1 + rng.int(4) };
      case 'deploy': {
        const overMs = settings.staysSingle ? rng.pick([null, null, 0]) : rng.pick([null, 0, 3_000]);
        const keepMs = settings.staysSingle || rng.chance(0.6) ? 0 : rng.pick([2_000, 20_000]);
        const times = { overMs: overMs ?? 5_000, isOverDefault: overMs === null, keepMs };
        return { kind: name, version: this.#newVersion(null, 5), times };
      }
      case 'canary':
        return { kind: name, version: this.#newVersion(rng.pick([1, 2]), rng.pick([null, 5])), share: 5 };
      case 'recall':
        return { kind: name, version: rng.pick(versions).name };
      case 'rollback':
        return { kind: name };
    }
  }

  /** Each has a name of its own, because a command knows its version only by that. */
  #newVersion(nodes: number | null, errorsMax: number | null): NewVersion {
    const folder = this.#world.release();
    const program = { file: 'app.js', nodeArgs: [], ...(folder && { release: { link: 'current', folder } }) };
    return { name: `v${++this.#versions}`, program, nodes, errorsMax };
  }

  /** `before`: what there was when the command was given. */
  #accept(
    command: OperationCommand,
    effects: readonly OperationEffect[],
    before: { readonly workers: readonly ModelWorker[]; readonly desired: DesiredState },
  ): AcceptedCommand {
    const world = this.#world;
    const runs = (is: (worker: ModelWorker) => boolean): string | null => {
      const found = world.workers.find((one) => one.process.isAlive && is(one));
      return found === undefined ? null : `${found.process.name} of ${found.version.name} runs`;
    };
    const isOut = (node: string): string | null =>
      world.inRing.some((one) => one.node === node) ? null : `${node} does not serve`;
    const isWanted = ({ node }: ModelWorker): boolean => {
      const { versions, drained } = world.disk.desired;
      return !drained.includes(node) && versions.some(({ nodes }) => nodes.includes(node));
    };
    const isNotMain = (name: string): string | null => {
      const [main] = world.disk.desired.versions;
      return main.name === name ? null : `${main.name} is the main version`;
    };
    const stillRuns = (name: string) => (why: string) =>
      why.startsWith(`${name} was rolled back`) ? runs(({ version }) => version.name === name) : null;
    const made = effects.find((effect) => effect.kind === 'started')?.version;
    const restored = effects.find((effect) => effect.kind === 'restored')?.name;
    if (command.kind === 'drain')
      return { verdict: verdicts.drain(command.node), findUntruth: () => runs(({ node }) => node === command.node) };
    if (command.kind === 'undrain')
      return { verdict: verdicts.undrain(command.node), findUntruth: () => isOut(command.node) };
    if (command.kind === 'restart') {
      const { node } = command;
      const old = before.workers.filter((one) => (node ?? one.node) === one.node && isWanted(one));
      return {
        verdict: verdicts.restart(node),
        findUntruth: () => runs((one) => old.includes(one) && isWanted(one)) ?? (node && isOut(node)),
      };
    }
    if (command.kind === 'scale')
      return {
        verdict: verdicts.scale(command.count),
        findUntruth() {
          const [{ name, nodes }] = world.disk.desired.versions;
          if (nodes.length !== command.count) return `${name} has ${nodes.length} nodes`;
          return runs((one) => one.version.name === name && !nodes.includes(one.node));
        },
      };
    if (command.kind === 'deploy' && made !== undefined) {
      const replaced = world.disk.desired.rollout?.from;
      const isKept = command.times.keepMs > 0;
      return {
        verdict: verdicts.deploy(made.name),
        findUntruth: () =>
          isNotMain(made.name) ??
          (world.hasServed.has(made.name) ? null : `${made.name} has never served`) ??
          runs(({ version }) => !isKept && version.name === replaced),
        findFalseFailure: stillRuns(made.name),
      };
    }
    if (command.kind === 'canary' && made !== undefined)
      return {
        verdict: verdicts.canary(made.name, made.nodes),
        findUntruth: () => made.nodes.map(isOut).find(Boolean) ?? null,
        findFalseFailure: stillRuns(made.name),
      };
    if (command.kind === 'recall')
      return {
        verdict: verdicts.recall(command.version),
        findUntruth: () => runs(({ version }) => version.name === command.version),
      };
    if (restored === undefined) throw new Error(`${command.kind} has no verdict`);
    const { rollout, versions } = before.desired;
    const recalled = rollout?.to ?? versions[0].name;
    return {
      verdict: verdicts.rollback(restored),
      findUntruth: () => isNotMain(restored) ?? runs(({ version }) => version.name === recalled),
    };
  }
}

const isSound = ({ build, process }: ModelWorker): boolean =>
  process.isAlive && (build === 'works' || build === 'slow');

/** No operation is under way, each wanted node serves, and no other process runs. */
export function isWhole(
  { disk, inRing, workers }: OperationsWorld,
  { machine, process }: OperationsSupervisor,
): boolean {
  const { versions, drained, rollout, restarts } = disk.desired;
  const wanted = versions.flatMap(({ nodes }) => nodes).filter((node) => !drained.includes(node));
  const serving = inRing.filter((one) => one.process.isAlive && !one.isStopping && !one.hasClosedServer);
  return (
    process.isAlive &&
    machine.state.settled &&
    (disk.view?.homing?.main ?? 0) === versions[0].versionSlot &&
    rollout === null &&
    restarts.length === 0 &&
    workers.length === wanted.length &&
    wanted.every((node) => serving.some((one) => one.node === node))
  );
}

function describe(command: OperationCommand): string {
  const { kind, ...rest } = command;
  const words = Object.values(rest).map((value) => Object(value).name ?? JSON.stringify(value));
  return ['limpet', kind, ...words.filter((word) => word && word !== 'null')].join(' ').replaceAll('"', '');
}
