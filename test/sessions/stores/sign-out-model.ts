import { setTimeout as sleep } from 'node:timers/promises';
import type { SessionId } from '@limpet/core';
import * as fc from 'fast-check';
import { expect } from 'vitest';
import { decode } from '../../../packages/session/src/codec/codec.ts';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import type { RepositoryEngine, RepositoryEngineOptions } from '../../../packages/session/src/stores.ts';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { startSlowLink } from '../../../packages/session/testing/slow-link.ts';
import { forTest, openLogged, urlOf, writeClientModule } from './servers.ts';

const machine = fc.nat(3);
const stepOf = <Kind extends string>(weight: number, kind: Kind) => ({
  weight,
  arbitrary: fc.record({ kind: fc.constant(kind), machine, pick: fc.nat(1_000) }),
});
const step = fc.oneof(
  stepOf(6, 'sign in'),
  stepOf(4, 'write'),
  stepOf(2, 'sign out'),
  stepOf(1, 'new id'),
  stepOf(1, 'log out everywhere'),
  stepOf(2, 'delay'),
  stepOf(1, 'silence'),
  stepOf(3, 'cut'),
);

interface Modelled {
  readonly id: SessionId;
  readonly user: number;
  /** `ended` once an end is acknowledged. */
  state: 'lives' | 'ending' | 'ended';
}

export const endUser = (node: RepositoryEngine, user: unknown) =>
  node.endAll('user', (value) => decode(value) === user);

async function replace(node: RepositoryEngine, id: SessionId): Promise<string> {
  const [request, next] = [nextRequest(), node.mint(id)];
  const { kind } = await node.commit(node.create(next, request), request, inputOf({ n: 0 }, { bury: id }));
  node.close(next, request);
  return kind;
}

/**
 * Four machines, the last without client-side caching, run the steps without waiting for each other, and read all the while. A read that
 * begins after an acknowledged end must find nothing, and a session that nobody has tried to end must be found.
 */
export async function runModel(seed: number, options: Partial<RepositoryEngineOptions> = {}) {
  const redis = await forTest(startRedis());
  const links = await Promise.all([0, 1, 2, 3].map(() => forTest(startSlowLink(redis.port, 0))));
  const urls = links.map((link, at) =>
    at < 3 ? urlOf(link) : writeClientModule(redis, 'ioredis', `new library('${urlOf(link)}')`),
  );
  const nodes = await Promise.all(
    urls.map(async (url) => (await openLogged(url, { timeoutMs: 1_000, ...options })).node),
  );
  const sessions: Modelled[] = [];
  const wrong = new Set<string>();
  const seen = { living: 0, ended: 0 };
  const running: Promise<unknown>[] = [];
  const start = (work: Promise<unknown>) => void running.push(work.catch(() => {}));

  async function check(node: RepositoryEngine, session: Modelled): Promise<void> {
    const hasEnded = session.state === 'ended';
    const isFound = (await read(node, session.id)) !== null;
    if (hasEnded && isFound) wrong.add('an ended session was served');
    if (session.state === 'lives' && !isFound) wrong.add('a live session was not found');
    seen[isFound ? 'living' : 'ended'] += 1;
  }
  async function end(those: readonly Modelled[], work: () => Promise<boolean>): Promise<void> {
    for (const session of those) if (session.state === 'lives') session.state = 'ending';
    if (!(await work())) return;
    for (const session of those) {
      session.state = 'ended';
      for (const node of nodes) start(check(node, session));
    }
  }

  let nextUser = 0;
  const users = [nextUser++, nextUser++, nextUser++];
  for (const { kind, machine: at, pick } of await fc.sample(fc.noBias(step), { seed, numRuns: 400 })) {
    const [node, link] = [nodes[at] as RepositoryEngine, links[at]];
    const recent = sessions.slice(-6);
    const session = recent[pick % recent.length];
    const user = users[pick % users.length] as number;
    if (kind === 'delay') link?.delay([0, 0, 20, 120][pick % 4] as number);
    else if (kind === 'silence') link?.lose();
    else if (kind === 'cut') link?.cut();
    else if (kind === 'sign in' || session === undefined) {
      // A sign-in that overlaps its user's "log out everywhere" may or may not be ended by it.
      start(
        begin(node, { user }).then((id) =>
          sessions.push({ id, user, state: users.includes(user) ? 'lives' : 'ending' }),
        ),
      );
    } else if (kind === 'write') start(write(node, session.id, { n: pick }));
    else if (kind === 'new id') start(end([session], async () => (await replace(node, session.id)) === 'safe'));
    else if (kind === 'sign out')
      start(end([session], async () => (await write(node, session.id, {}, { destroy: true })) === 'safe'));
    else {
      users[pick % users.length] = nextUser++;
      start(
        end(
          sessions.filter((one) => one.user === user),
          () => endUser(node, user).then(() => true),
        ),
      );
    }
    for (const one of recent) for (const reader of nodes) start(check(reader, one));
    await sleep(10);
  }
  for (const link of links) {
    link.delay(0);
    link.cut();
  }
  while (running.length > 0) await Promise.all(running.splice(0));
  for (const node of nodes)
    await until(
      () =>
        Promise.all(sessions.map((one) => check(node, one))).then(
          () => true,
          () => false,
        ),
      'the last reads',
    );
  return { wrong: [...wrong], seen };
}

export const firstSeed = Number(process.env.LIMPET_FUZZ_SEED ?? 1);

export async function expectSignOutsHold(seed: number): Promise<void> {
  const { wrong, seen } = await runModel(seed);
  expect(wrong).toEqual([]);
  expect(Math.min(seen.living, seen.ended)).toBeGreaterThan(50);
}
