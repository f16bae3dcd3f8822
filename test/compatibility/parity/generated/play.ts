import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { operate } from '../../../support/operate.ts';
import { spanOf } from '../../../support/wait-until.ts';
import { perform, type SentRequest, Visitor } from './acts.ts';
import type { Background, Ending, PlannedClient, Scene, Script } from './plan.ts';
import { type JournalEntry, Site } from './site.ts';

/** Node alone serves a crowd's clicks within a quarter of this many items. */
const batchItems = 32;

/** So many clients without a session write at once, to see how they are spread. */
const callers = 12;

export interface RequestOutcome {
  readonly id: string;
  readonly client: SentRequest['client'];
  readonly isDeclined: boolean;
  /** The events in the app, sorted by name. */
  readonly app: readonly string[];
  /** Null if the client has left, or has not got a whole response. */
  readonly response: string | null;
}

export interface ClientOutcome {
  readonly plan: PlannedClient;
  readonly background: Background;
  /** In the order of sending. */
  readonly requests: readonly RequestOutcome[];
  /** In the order in which they have reached the app. */
  readonly arrivals: readonly { readonly id: string; readonly pid: number }[];
}

/** What the app has seen and the clients have got. */
export interface Outcome {
  readonly clients: readonly ClientOutcome[];
  /** Facts about the whole run, by their names. */
  readonly facts: Readonly<Record<string, unknown>>;
  /** The steps that have waited in vain. */
  readonly failures: readonly string[];
}

/** Plays the script against the app. `nodes`: null for Node alone. */
export async function play(script: Script, nodes: number | null): Promise<Outcome> {
  const site = await Site.start(script, nodes);
  const stage = new Stage(site);
  const { process: first, cluster } = site.host;
  // After a step has waited in vain, the later scenes would show only its consequences.
  if (nodes !== null && nodes > 1) await stage.attempt(stage.checkSpread(nodes));
  for (const scene of script.scenes)
    if (stage.failures.length === 0) await stage.play(scene, scene === script.scenes.at(-1) ? script.ending : null);
  if (stage.failures.length === 0)
    await stage.attempt(site.until(() => first.exitCode !== null || first.signalCode !== null, 'the exit'));
  const { journal } = site;
  const life = journal.filter(({ id, pid }) => id === 'process' && pid !== stage.killed);
  const lifeOf = (pid: number): string => life.flatMap((entry) => (entry.pid === pid ? entry.event : [])).join(', ');
  const died = cluster?.events.filter(({ event }) => event === 'died') ?? [];
  const facts = {
    ...stage.facts,
    ...(stage.failures.length === 0 && {
      'the life of each process': [...new Set(life.map(({ pid }) => lifeOf(pid)))],
      'the exit code': first.exitCode,
    }),
    'the workers that died unasked': died.slice(stage.killed === null ? 0 : 1).map(({ msg }) => msg),
  };
  const clients = [...stage.visitors].map(([visitor, background]) => outcomeOf(visitor, background, journal));
  site.close();
  return { clients, facts, failures: stage.failures };
}

class Stage {
  readonly visitors = new Map<Visitor, Background>();
  /** The worker whose death was drawn. */
  killed: number | null = null;
  readonly failures: string[] = [];
  readonly facts: Record<string, unknown> = {};
  readonly #site: Site;
  #batches = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** A step that fails must not keep the others from showing what they find. */
  async attempt(step: Promise<unknown>): Promise<void> {
    await step.catch((error: Error) => this.failures.push(error.message));
  }

  /** Writes without a session come from one address, each while those before it still run. No node may get much more than its share. */
  async checkSpread(nodes: number): Promise<void> {
    const site = this.#site;
    const caller = new Visitor(plainClient('callers'), site);
    const pids: number[] = [];
    while (pids.length < callers) {
      const { id } = caller.send(await caller.nextConnection(), 'POST', 'query');
      await site.sees(id, 'body');
      await spanOf(30);
      pids.push(site.pidOf(id, 'body'));
    }
    for (const { id } of caller.sent) site.open(id);
    for (const request of caller.sent) await caller.ended(request);
    caller.close();
    const most = Math.max(...pids.map((pid) => pids.filter((other) => other === pid).length));
    if (most > (1.5 * callers) / nodes) throw new Error(`one of ${nodes} nodes got ${most} of ${callers} writes`);
  }

  /** `ending`: the signal comes when the clients have sent their requests. */
  async play({ background, clients }: Scene, ending: Ending | null): Promise<void> {
    const site = this.#site;
    const visitors = clients.flatMap(usersOf).map((client) => new Visitor(client, site));
    for (const visitor of visitors) this.visitors.set(visitor, background);
    const acts = visitors.map((one) => perform(one, background.kind === 'block' ? background.ms : 0));
    const advance = (some = acts) => Promise.all(some.map((act) => this.attempt(act.next())));
    // In small groups, because the handshakes of a whole crowd can exceed their time limit on a busy machine.
    for (let at = 0; at < acts.length; at += 10) await advance(acts.slice(at, at + 10));
    if (background.kind === 'batch') {
      const crowd = visitors.filter(({ plan }) => plan.act.kind === 'crowd');
      await this.#batch(background.itemMs, crowd, () => advance().then(() => advance()));
    } else {
      const unblock = background.kind === 'block' ? await this.#block(background, clients) : null;
      await advance();
      await site.letBalancerRun();
      if (ending !== null && unblock === null) await this.#arrived(visitors);
      if (ending !== null) this.#signal(ending);
      const recovery = await unblock?.();
      if (ending !== null) await this.attempt(site.until(() => isRefused(site.host.port), 'the port to close'));
      await spanOf(ending?.lingerMs ?? 0);
      await advance();
      await recovery?.done;
    }
    for (const visitor of visitors) visitor.close();
  }

  /** Blocks a worker with a report. The returned function ends the block, after `ms` at the earliest. `done`: all nodes serve again. */
  async #block(
    background: Background & { readonly kind: 'block' },
    [first]: readonly PlannedClient[],
  ): Promise<() => Promise<{ readonly done: Promise<void> }>> {
    const site = this.#site;
    const { ms, interruption } = background;
    const reporter = new Visitor(plainClient(`${first?.name}-report`), site);
    // After a death the report runs a second time.
    if (interruption !== 'death') this.visitors.set(reporter, background);
    const request = reporter.send(await reporter.nextConnection(), 'GET', 'report');
    await site.sees(request.id, 'blocks');
    const minimum = spanOf(ms);
    return async () => {
      await minimum;
      const { cluster } = site.host;
      if (cluster !== null && interruption === 'death') {
        this.killed = site.pidOf(request.id, 'blocks');
        process.kill(this.killed, 'SIGKILL');
      }
      const restart = cluster !== null && interruption === 'restart' ? operate(cluster, 'restart') : null;
      // Lets the restart meet the block, unless the machine is slow.
      if (restart !== null) await spanOf(1_000);
      site.open(request.id);
      await this.attempt(reporter.ended(request));
      reporter.close();
      return { done: this.attempt(Promise.resolve(restart).then(() => interruption && cluster?.settled())) };
    };
  }

  /** Runs a batch during `act`. An item ends only when the clients and the balancer have had their turn, so items measure no speed. */
  async #batch(itemMs: number, crowd: readonly Visitor[], act: () => Promise<unknown>): Promise<void> {
    const site = this.#site;
    const batch = `batch${this.#batches++}`;
    site.open(batch);
    await site.sees(`${batch}-0`, 'blocks');
    let isOver = false;
    const acted = act().then(() => {
      isOver = true;
    });
    for (let item = 0; item < batchItems && !isOver; item++) {
      await site.sees(`${batch}-${item}`, 'blocks');
      for (let half = 0; half < 2; half++) await Promise.all([spanOf(itemMs / 2), site.letBalancerRun()]);
      site.open(`${batch}-${item}`);
    }
    const served = crowd.flatMap(({ sent }) => sent).filter(({ incoming }) => incoming.state === 'whole');
    this.facts[`the clicks of the crowd during ${batch}`] = served.length;
    site.open(`${batch}-end`);
    for (let item = 0; item <= batchItems; item++) site.open(`${batch}-${item}`);
    await acted;
  }

  /** A request that Node alone has not read when it stops may be lost with its idle connection. */
  async #arrived(visitors: readonly Visitor[]): Promise<void> {
    await Promise.all(
      visitors.flatMap(({ sent }) => sent).map(({ id }) => this.attempt(this.#site.sees(id, 'request'))),
    );
  }

  #signal({ signal, to }: Ending): void {
    const { process: first, cluster } = this.#site.host;
    const others = to === 'all processes' ? (cluster?.pids() ?? []).filter((pid) => pid !== first.pid) : [];
    for (const pid of others) process.kill(pid, signal);
    first.kill(signal);
  }
}

const plainClient = (name: string): PlannedClient => ({
  name,
  identity: 'nothing',
  isConnected: false,
  meetsStop: false,
  act: { kind: 'clicks', methods: ['GET'] },
});

const usersOf = (client: PlannedClient): readonly PlannedClient[] =>
  'users' in client.act
    ? Array.from({ length: client.act.users }, (_, at) => ({
        ...client,
        name: `${client.name}-${at}`,
        isConnected: client.isConnected || client.act.kind === 'crowd',
      }))
    : [client];

async function isRefused(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  const isOpen = await once(socket, 'connect').catch(() => false);
  socket.destroy();
  return !isOpen;
}

function outcomeOf({ plan, sent }: Visitor, background: Background, journal: readonly JournalEntry[]): ClientOutcome {
  const own = journal.filter(({ id }) => id.startsWith(`${plan.name}.`));
  const requests = sent.map(({ id, client, incoming: { status, headers, body, state } }) => {
    const text = body.length > 100 ? createHash('sha1').update(body).digest('hex') : body;
    const isRead = state === 'whole' && client !== 'leaves';
    return {
      id,
      client,
      isDeclined: state === 'declined',
      app: own
        .flatMap(({ id: of, event, detail }) => (of === id ? `${event}${detail ? `: ${detail}` : ''}` : []))
        .sort(),
      response: isRead ? `${status} ${headers.find(([name]) => name === 'x-id')?.[1]} ${text}` : null,
    };
  });
  const isArrival = ({ id, event }: JournalEntry): boolean => event === 'request' && sent.some((one) => one.id === id);
  return { plan, background, requests, arrivals: own.filter(isArrival) };
}
