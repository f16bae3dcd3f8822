import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import type { Welcome } from '@limpet/config';
import { clientLimitsDefault } from '@limpet/config/client-limits';
import {
  type Death,
  formatAddress,
  formatSessionId,
  type Member,
  nodeIdAt,
  preparePlacement,
  sipKey,
  withUniformShape,
} from '@limpet/core';
import { type SupervisorMessage, workerSocketPath } from '@limpet/transport';
import { Balancer } from './balancer.ts';
import { collectGarbage } from './connection/garbage.ts';
import { StandIn } from './stand-in.ts';

const deaths = 2;
const users = 12;
/** In this many turns of the event loop, a request gets from its client to a stand-in, or a closed socket is noticed. */
const passingTurns = 4;
const responseMsMax = 30_000;

const ignore = (): void => {};

/**
 * V8 compiles only the branches that have run, so at a first death it would discard the code of a request's whole path. This lets a
 * second balancer, with its own port, keys and counters, lose a stand-in for a worker. Resolves with the status of each response.
 */
export async function warmUp(real: Welcome): Promise<readonly number[]> {
  // The warm-up can then reuse the memory of the start's garbage, instead of growing the heap.
  collectGarbage('major');
  using cleanup = new DisposableStack();
  // By default, V8 records what a function meets only from its eighth call on.
  setFlagsFromString('--invocation-count-for-feedback-allocation=1');
  cleanup.defer(() => setFlagsFromString('--invocation-count-for-feedback-allocation=8'));
  const { path: sockets, remove } = cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'limpet-')));
  process.once('exit', remove);
  cleanup.defer(() => process.off('exit', remove));
  const listening = Promise.withResolvers<void>();
  let tell: (message: SupervisorMessage) => void = ignore;
  const balancer = new Balancer({
    name: 'warm-up',
    incarnation: 1,
    sockets,
    listen: { host: '127.0.0.1', port: 0 },
    redirect: {},
    log: { debug: ignore, warn: ignore, error: ignore },
    onEnd: () => listening.reject(new Error('it cannot listen')),
    openLink: ({ onMessage }) => {
      tell = onMessage;
      const send = ({ kind }: { readonly kind: string }): boolean => {
        if (kind === 'ready') listening.resolve();
        return true;
      };
      return { connected: true, send, flush: ignore, close: ignore };
    },
  });
  cleanup.defer(() => void balancer.close());
  const startStandIn = (member: Member): StandIn =>
    cleanup.use(new StandIn(workerSocketPath(sockets, formatAddress(member)), listening.reject));

  const macKey = randomBytes(16);
  const requests = Array.from({ length: users }, (_, at) => formatRequest(at % 4 === 0 ? 'POST' : 'GET', macKey));
  const statuses: number[] = [];
  const click = async (socket: Socket, at: number): Promise<void> => {
    socket.write(requests[at] ?? '');
    const [response] = await once(socket, 'data', { signal: AbortSignal.timeout(responseMsMax) });
    statuses.push(Number(String(response).split(' ')[1]));
  };

  tell(isolate(real, macKey));
  const survivor: Member = { id: nodeIdAt(1), incarnation: 1 };
  startStandIn(survivor);
  for (let incarnation = 1; incarnation <= deaths; incarnation += 1) {
    const victim: Member = { id: nodeIdAt(2), incarnation };
    const standIn = startStandIn(victim);
    tell(announce(2 * incarnation, [survivor, victim], []));
    await listening.promise;
    const { port } = balancer.address as AddressInfo;
    const open = (): Socket => cleanup.adopt(connect(port, '127.0.0.1').on('error', ignore), (one) => one.destroy());
    const clients = requests.map(open);
    // Only half of the users, so that the others need new connections to the stand-in when it hangs.
    await Promise.all(clients.slice(0, users / 2).map(click));
    standIn.hang();
    const die = async (): Promise<void> => {
      await pass();
      standIn[Symbol.dispose]();
      await pass();
      const death: Death = { node: victim.id, incarnation, cause: 'killed', how: 'SIGKILL', running: null };
      tell(announce(2 * incarnation + 1, [survivor], [death]));
    };
    await Promise.all([...clients.map(click), die()]);
    for (const client of clients) client.destroy();
  }
  return statuses;
}

async function pass(): Promise<void> {
  for (let turn = 0; turn < passingTurns; turn += 1) await nextTurn();
}

/** The cluster's settings, without those that lead to an upstream or a file, or that could refuse a request. */
function isolate(
  { staticPlans, redirect, versions, lastView, ticketKey, maintenanceSecret, ...real }: Welcome,
  macKey: Buffer,
): Welcome {
  return {
    ...real,
    macKeys: [macKey],
    pools: [],
    accessLog: 'off',
    tls: [],
    serverNames: [],
    redirectFrom: [],
    proxyProtocol: false,
    behindFront: false,
    clientLimits: clientLimitsDefault,
  };
}

/** A request of a new user, whose cookie is signed as by express-session. */
function formatRequest(method: string, macKey: Buffer): string {
  const id = formatSessionId({ versionSlot: 0, placement: randomBytes(5), random: randomBytes(16) }, sipKey(macKey));
  const length = method === 'POST' ? 'Content-Length: 0\r\n' : '';
  return `${method} /warm-up HTTP/1.1\r\nHost: localhost\r\nCookie: id=s%3A${id}.${'a'.repeat(43)}\r\n${length}\r\n`;
}

function announce(number: number, list: readonly Member[], deaths: readonly Death[]): SupervisorMessage {
  const [ring, members] = [list.map(({ id }) => id), Object.fromEntries(list.map((member) => [member.id, member]))];
  const view = withUniformShape({ term: 1, number, ring, leaving: [], members, copies: 2, keyId: 0, hashVersion: 1 });
  preparePlacement(view);
  return { kind: 'views', views: [view], deaths };
}
