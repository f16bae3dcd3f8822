import { ok } from 'node:assert';
import {
  AffinityResolver,
  createPoolPins,
  nodeCandidates,
  nodeStickiness,
  planNodePool,
  planRoutes,
  VersionPins,
} from '@limpet/balancer';
import {
  type CommandVerdict,
  createRank,
  formatSessionId,
  type JudgedStatus,
  nodeIdAt,
  PinTable,
  placementBytes,
  primaryOf,
  randomBytes,
  readCookie,
  type SessionId,
  sipKey,
  type View,
  verdicts,
  versionSlotOfMember,
} from '@limpet/core';
import {
  describeOperations,
  describeOutlook,
  initialDesiredState,
  type OperationCommand,
  type OperationEffect,
  type OperationEvent,
  OperationMachine,
} from '@limpet/supervisor';
import { planVersions } from '../../../packages/supervisor/src/cluster/welcome.ts';
import { ResponseJudge } from '../../../packages/supervisor/src/metrics/response-judge.ts';
import { type NodeTraffic, noTraffic } from '../../../packages/supervisor/src/metrics/traffic.ts';
import { VersionTotals } from '../../../packages/supervisor/src/metrics/version-totals.ts';
import { Rng } from '../../sim/machine/rng.ts';
import {
  type Build,
  firstBuild,
  routesOf,
  type SiteCommand,
  type SiteResponse,
  type Story,
  type StorySite,
} from './story.ts';

const key = sipKey(new Uint8Array(16).fill(7));
const rank = createRank(key);
const times = { readyTimeoutMs: 6_000, ownEndMs: 2_000, drainMs: 3_000, deadlineMs: 10_000, hasReadyTimeout: true };
const options = { ...times, startTogether: false, watch: false, waitReady: false, readyPath: null, appPort: null };
const settings = { options, copies: 2, keyId: 1, hasSessionLog: true, hasRepository: false, concurrentStartsMax: 1 };
const nodeNames = Array.from({ length: 9 }, (_, at) => nodeIdAt(at + 1));
const reportMs = 1_000;

/** The product's rules for operations, placement, affinity and judging, on a clock of their own. Its workers do at once what they are told. */
export class ModelSite implements StorySite {
  nowMs = 0;
  readonly #story: Story;
  readonly #rng = new Rng(0, 2);
  readonly #machine = new OperationMachine(settings, initialDesiredState(2, null));
  /** By the name of their version. */
  readonly #builds = new Map<string, Build>([['v1', firstBuild]]);
  readonly #incarnations = new Map<string, number>();
  /** What the workers will report in the next turn. */
  readonly #reports: OperationEvent[] = [];
  readonly #commands = new Map<CommandVerdict, (failure: string | null) => void>();

  readonly #nodePins = createPoolPins(
    planNodePool(nodeNames, nodeStickiness, false),
    { rankKey: key, macKeys: [key], balancers: 1 },
    new PinTable(),
  );
  #versionPins = this.#welcome();
  /** What the balancer has counted for each node, and what the supervisor has heard of it. */
  readonly #counted = new Map<string, NodeTraffic>();
  #heard = new Map<string, NodeTraffic>();
  readonly #totals = new VersionTotals({ nodeTraffic: (node) => this.#heard.get(node) ?? noTraffic });
  readonly #judge = new ResponseJudge(
    { responsesOf: () => noTraffic, requestsOf: (name) => this.#totals.of(name) },
    options,
    () => {},
  );

  private constructor(story: Story) {
    this.#story = story;
  }

  static async open(story: Story): Promise<ModelSite> {
    const site = new ModelSite(story);
    site.#step({ kind: 'begin', term: 1, inherited: null });
    site.#step({ kind: 'start' });
    while (!site.#machine.state.settled) await site.pass(100);
    return site;
  }

  async pass(ms: number): Promise<void> {
    const { state } = this.#machine;
    this.nowMs += ms;
    if (this.nowMs % reportMs < ms) this.#heard = new Map(this.#counted);
    for (const report of this.#reports.splice(0)) this.#step(report);
    this.#totals.sample(state.slots);
    this.#judge.sample(state.workers, this.nowMs);
    this.#step({ kind: 'tick' });
    const status = await this.status();
    for (const [verdict, end] of this.#commands) {
      const failure = verdict.failure(status);
      if (failure === null && !verdict.isDone(status)) continue;
      this.#commands.delete(verdict);
      end(failure);
    }
  }

  async status(): Promise<JudgedStatus> {
    const { state } = this.#machine;
    const nodes = state.slots.map((slot) => ({ ...describeOutlook(state, slot), pid: null, reason: null }));
    return { ...describeOperations(state, 'text'), versions: state.desired.now.versions, nodes };
  }

  async run(command: SiteCommand): Promise<string | null> {
    const follow = (verdict: CommandVerdict) => new Promise<string | null>((end) => this.#commands.set(verdict, end));
    for (const effect of this.#step(operationOf(command))) {
      if (effect.kind === 'refused') return effect.error.message;
      if (effect.kind === 'restored') return follow(verdicts.rollback(effect.name));
      if (effect.kind === 'started' && 'build' in command) {
        const { name, nodes } = effect.version;
        this.#builds.set(name, command.build);
        return follow(command.kind === 'deploy' ? verdicts.deploy(name) : verdicts.canary(name, nodes));
      }
    }
    ok(command.kind === 'recall');
    return follow(verdicts.recall(command.version));
  }

  async get(path: string, cookie: string): Promise<SiteResponse> {
    const { state } = this.#machine;
    const { view } = state;
    ok(view !== null);
    const [session] = readCookie(cookie, 'session') as readonly SessionId[];
    const { node, setCookies } =
      session === undefined
        ? this.#routeWithoutSession(view, path, cookie)
        : { node: String(primaryOf(rank, view, session)), setCookies: [] };
    const build = this.#builds.get(state.slotOf(node).version.name);
    ok(build !== undefined);
    const status = routesOf(this.#story, build)[path] ?? 404;
    const { requests, clientErrors, errors } = this.#counted.get(node) ?? noTraffic;
    this.#counted.set(node, {
      ...noTraffic,
      requests: requests + 1,
      clientErrors: clientErrors + Number(status === 404),
      errors: errors + Number(status === 500),
    });
    return { status, build: build.id, setCookies };
  }

  #routeWithoutSession(view: View, target: string, cookie: string): { node: string; setCookies: readonly string[] } {
    const rng = this.#rng;
    const header = (name: string) => (name === 'cookie' ? cookie : undefined);
    const request = { method: 'GET', target, address: '192.0.2.1', isSecure: false, headerNames: ['cookie'], header };
    const moment = { nowMs: this.nowMs, draws: [rng.next(), rng.next(), rng.next()] } as const;
    const assignment = this.#versionPins.isOpen ? this.#versionPins.assign(request, moment, rng.next()) : null;
    const resolver = new AffinityResolver(this.#nodePins, request, this.nowMs);
    const choice = resolver.choose(
      nodeCandidates(planRoutes(view, rank), nodeNames, assignment, () => 0),
      new Set(),
      moment,
    );
    ok(choice.kind === 'upstream', 'no node takes a request');
    const response = { setCookies: [], headerNames: [], header: () => undefined };
    const setCookies = [...resolver.onResponse(response, moment, this.#story.kinds.includes('session'))];
    const versionSlot = versionSlotOfMember(view.members[choice.name]);
    if (assignment?.setCookie && assignment.versionSlot === versionSlot) setCookies.push(assignment.setCookie);
    if (target === '/session') {
      const parts = { versionSlot, placement: new Uint8Array(placementBytes), random: new Uint8Array(randomBytes) };
      rng.bytes(parts.placement);
      setCookies.push(`session=${formatSessionId(parts, key)}`);
    }
    return { node: choice.name, setCookies };
  }

  #welcome(): VersionPins {
    const cluster = {
      options: { app: null, versionHeader: null, versionCookie: null },
      desired: this.#machine.state.desired,
      sessionLog: null,
    };
    return new VersionPins(planVersions(cluster), key, [key]);
  }

  #step(event: OperationEvent): readonly OperationEffect[] {
    const effects = this.#machine.step(event, this.nowMs, {
      epochMs: this.nowMs,
      isEnding: false,
      isEveryNodeSuspect: () => false,
      lastIncarnationOf: (node) => this.#incarnations.get(node) ?? 0,
      isIdle: () => true,
      firstResponsesOf: () => 'serving',
      fileOf: () => 'app.js',
      hasJobs: false,
      hasSessions: () => this.#story.kinds.includes('session'),
      requestsOf: (name) => this.#totals.of(name),
      judge: this.#judge,
    });
    for (const effect of effects) this.#perform(effect);
    return effects;
  }

  #perform(effect: OperationEffect): void {
    if (effect.kind === 'welcome') this.#versionPins = this.#welcome();
    else if (effect.kind === 'launch') {
      this.#incarnations.set(effect.worker.slot.id, effect.worker.incarnation);
      this.#reports.push({ kind: 'ready', worker: effect.worker });
    } else if (effect.kind === 'publish') {
      const { view } = effect;
      for (const { id: node, incarnation } of Object.values(view.members))
        this.#reports.push({ kind: 'done', node, incarnation, view });
    } else if (effect.kind === 'dismiss') {
      const { worker } = effect;
      const why = { text: 'it has ended', open: 'it has ended' };
      this.#reports.push(
        { kind: 'exited', worker, death: null },
        { kind: 'ended', worker, why, isKilled: false, downMs: 0 },
      );
    } else if (effect.kind === 'version-removed') {
      this.#totals.forget(effect.name);
      this.#judge.forget(effect.name);
    }
  }
}

/** With the defaults of the command line. */
function operationOf(command: SiteCommand): OperationCommand {
  const version = { name: null, program: { file: 'app.js', nodeArgs: [] } };
  if (command.kind === 'canary')
    return { kind: 'canary', version: { ...version, nodes: 1, errorsMax: null }, share: command.share };
  if (command.kind !== 'deploy') return command;
  const times = { overMs: command.overMs, isOverDefault: false, keepMs: 0 };
  return { kind: 'deploy', version: { ...version, nodes: null, errorsMax: 5, isErrorsDefault: true }, times };
}
