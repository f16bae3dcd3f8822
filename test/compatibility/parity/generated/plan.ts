import { Rng } from '../../../sim/machine/rng.ts';

export type Protocol = 'HTTP/1.1' | 'TLS' | 'HTTP/2';
export type Identity = 'session' | 'cookie' | 'token' | 'nothing';
/** `cancel` ends only the stream of HTTP/2, and closes a connection of HTTP/1.1. */
export type WayToLeave = 'close' | 'reset' | 'cancel';

export interface Leaving {
  readonly way: WayToLeave;
  /** 0: a beacon. */
  readonly afterMs: number;
}

/** What one client does. */
export type Act =
  | { readonly kind: 'clicks'; readonly methods: readonly string[] }
  /** Each save has a connection or a stream of its own, and none waits for the one before it. */
  | {
      readonly kind: 'autosaves';
      readonly method: string;
      readonly sizes: readonly number[];
      readonly leaves: Leaving | null;
    }
  | {
      readonly kind: 'gives up';
      readonly method: string;
      readonly page: 'save' | 'query';
      readonly bytes: number;
      readonly leaves: Leaving;
    }
  | { readonly kind: 'half-closes'; readonly method: string; readonly page: 'save' | 'query'; readonly afterMs: number }
  | {
      readonly kind: 'pipelines';
      readonly methods: readonly string[];
      readonly leaves: Leaving | null;
      readonly halfCloses: boolean;
    }
  | { readonly kind: 'uploads'; readonly bytes: number; readonly hasLength: boolean; readonly leaves: Leaving | null }
  | { readonly kind: 'queries'; readonly method: string }
  | { readonly kind: 'streams'; readonly pieces: number; readonly repeats: number; readonly leaves: Leaving | null }
  | { readonly kind: 'makes the app call itself' }
  /** Gives up so often, and then waits. */
  | { readonly kind: 'tries again'; readonly method: string; readonly times: number; readonly users: number }
  /** Its event stream is open before the scene begins. */
  | { readonly kind: 'listens'; readonly users: number }
  | { readonly kind: 'opens a WebSocket'; readonly users: number }
  | { readonly kind: 'crowd'; readonly users: number; readonly clicks: number };

export interface PlannedClient {
  readonly name: string;
  readonly identity: Identity;
  /** Whether its connections are open and accepted before the scene begins. */
  readonly isConnected: boolean;
  readonly meetsStop: boolean;
  readonly act: Act;
}

/** What happens to Limpet's blocked worker. Node alone only blocks, because the clients are to notice no more than that. */
export type Interruption = 'death' | 'restart';

/** What the app does while the clients act. A block lasts for `ms`, and until they have sent their requests. */
export type Background =
  | { readonly kind: 'idle' }
  | { readonly kind: 'block'; readonly ms: number; readonly interruption?: Interruption }
  | { readonly kind: 'batch'; readonly itemMs: number };

export interface Scene {
  readonly background: Background;
  readonly clients: readonly PlannedClient[];
}

export interface Ending {
  readonly signal: 'SIGTERM' | 'SIGINT';
  readonly to: 'the first process' | 'all processes';
  readonly listensWith: 'on' | 'once';
  readonly listensForBoth: boolean;
  /** How long the clients of the last scene take after the signal. */
  readonly lingerMs: number;
}

/** All that a seed decides. The signal comes in the middle of the last scene. */
export interface Script {
  readonly seed: number;
  readonly protocol: Protocol;
  readonly lane: 'fast' | 'careful';
  readonly severalNodes: number;
  readonly scenes: readonly Scene[];
  readonly ending: Ending;
}

const actWeights = {
  clicks: 2,
  autosaves: 4,
  'gives up': 6,
  'half-closes': 2,
  pipelines: 2,
  uploads: 3,
  queries: 1,
  streams: 2,
  'makes the app call itself': 1,
  'tries again': 2,
  listens: 2,
  'opens a WebSocket': 2,
};
export const actKinds = [...Object.keys(actWeights), 'crowd'];

function drawAct(rng: Rng, protocol: Protocol, isLast: boolean, isInterrupted: boolean): Act {
  const write = (): string => rng.pick(['POST', 'PUT', 'PATCH', 'DELETE']);
  // A read whose client has left ends with its worker.
  const method = (): string => (rng.chance(0.3) && !isInterrupted ? 'GET' : write());
  const some = <T>(least: number, draw: () => T): T[] => Array.from({ length: least + rng.int(4) }, draw);
  // Node's own server for HTTP/2 may never notice a reset, and so is no oracle for one.
  const ways = ['close', protocol === 'HTTP/2' ? 'close' : 'reset', 'cancel'] as const;
  const leaving = (): Leaving => ({ way: rng.pick(ways), afterMs: rng.pick([0, 0, 100, 400, 700]) });
  const mayLeave = (): Leaving | null => (rng.chance(0.4) ? leaving() : null);
  // A blocked Node opens no window of HTTP/2, so a large body would never arrive whole.
  const wholeBytes = (): number => rng.pick(protocol === 'HTTP/2' ? [0, 10, 2_000] : [0, 10, 2_000, 20_000, 100_000]);
  const page = () => rng.pick(['save', 'save', 'query'] as const);
  const kind = rng.weighted({
    ...actWeights,
    ...(protocol === 'HTTP/2' && { 'half-closes': 0, pipelines: 0, 'opens a WebSocket': 0, 'tries again': 0 }),
    // These end with their worker.
    ...((isLast || isInterrupted) && { listens: 0, 'opens a WebSocket': 0 }),
    // These send further requests, for which the port is closed by then.
    ...(isLast && { clicks: 0, 'makes the app call itself': 0, 'tries again': 0 }),
  });
  switch (kind) {
    case 'clicks':
      return { kind, methods: some(1, () => (rng.chance(0.3) ? 'GET' : write())) };
    case 'autosaves': {
      const leaves = rng.chance(0.2) ? leaving() : null;
      const sizes = some(3, () =>
        leaves === null && !(isLast && protocol === 'HTTP/2')
          ? rng.pick([10, 10, 2_000, 20_000, 100_000])
          : wholeBytes(),
      );
      return { kind, method: write(), sizes, leaves };
    }
    case 'gives up':
      return { kind, method: method(), page: page(), bytes: wholeBytes(), leaves: leaving() };
    case 'half-closes':
      return { kind, method: method(), page: page(), afterMs: rng.pick([0, 0, 400]) };
    case 'pipelines':
      return { kind, methods: some(2, method), leaves: mayLeave(), halfCloses: rng.chance(0.3) };
    case 'uploads': {
      // A close in the middle of an upload can become a reset.
      const leaves = rng.chance(0.4)
        ? { ...leaving(), ...(protocol === 'HTTP/2' && { way: 'cancel' as const }) }
        : null;
      return { kind, bytes: rng.pick([100, 30_000, 200_000, 2_000_000]), hasLength: rng.chance(0.5), leaves };
    }
    case 'queries':
      return { kind, method: method() };
    case 'streams':
      return { kind, pieces: 1 + rng.int(3), repeats: rng.pick([1, 100, 100_000]), leaves: mayLeave() };
    case 'makes the app call itself':
      return { kind };
    case 'tries again':
      return { kind, method: method(), times: 1 + rng.int(2), users: 1 };
    case 'listens':
    case 'opens a WebSocket':
      return { kind, users: rng.pick([1, 10]) };
  }
}

/** Leaves more connections behind than one address may have open. */
export const office: Act = { kind: 'tries again', method: 'GET', times: 5, users: 60 };

function drawScene(rng: Rng, protocol: Protocol, number: number, isLast: boolean): Scene {
  const kind = rng.weighted(isLast ? { idle: 1, block: 1, batch: 0 } : { idle: 1, block: 3, batch: 1 });
  // In the first scene only: nothing proves that a request is unread if its connection has carried a large one before.
  const interruption = kind === 'block' && number === 0 ? rng.pick([null, 'death', 'restart'] as const) : null;
  const background: Background =
    kind === 'block'
      ? { kind, ms: rng.pick([100, 400, 1_000, 2_000, 3_000, 4_000]), ...(interruption && { interruption }) }
      : kind === 'batch'
        ? { kind, itemMs: rng.pick([100, 200, 300]) }
        : { kind };
  const acts = Array.from({ length: 3 + rng.int(6) }, () => drawAct(rng, protocol, isLast, interruption !== null));
  if (kind === 'batch' && rng.chance(0.3)) acts.push({ kind: 'crowd', users: rng.pick([60, 160]), clicks: 3 });
  if (kind === 'block' && protocol === 'HTTP/1.1' && number === 1 && rng.chance(0.5)) acts.push(office);
  const clients = acts.map((act, at) => ({
    name: `${'abcd'[number]}${at}`,
    identity: rng.pick(['session', 'session', 'cookie', 'token', 'nothing'] as const),
    // Nothing has arrived before a handshake, which a blocked Node does not make, or on a connection that is not accepted before a stop or a reset.
    isConnected:
      rng.chance(0.5) || protocol !== 'HTTP/1.1' || isLast || ('leaves' in act && act.leaves?.way === 'reset'),
    meetsStop: isLast,
    act,
  }));
  return { background, clients };
}

export function drawScript(seed: number): Script {
  const rng = new Rng(seed, 0);
  const protocol = rng.pick(['HTTP/1.1', 'HTTP/1.1', 'TLS', 'HTTP/2'] as const);
  return {
    seed,
    protocol,
    lane: rng.chance(0.2) ? 'careful' : 'fast',
    severalNodes: rng.pick([2, 2, 3]),
    scenes: [0, 1, 2, 3].map((number) => drawScene(rng, protocol, number, number === 3)),
    ending: {
      signal: rng.pick(['SIGTERM', 'SIGINT']),
      to: rng.pick(['the first process', 'all processes']),
      listensWith: rng.pick(['on', 'once']),
      listensForBoth: rng.chance(0.5),
      lingerMs: rng.pick([0, 200, 1_500]),
    },
  };
}
