// A worker's session engine without HTTP and without a supervisor, for the benchmarks of many sessions.
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createFirstRankTest, createRank, parseSessionId, sessionLimitsDefault, sipKey } from '@limpet/core';
import { createSessionIdGenerator, LogEngine, SessionLog } from '@limpet/session-log';
import { processPace } from '@limpet/system';

const key = sipKey(new Uint8Array(16).fill(3));

export function viewOf(number, ring) {
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  return { term: 1, number, ring: Object.freeze(ring), leaving: [], members, copies: 2, keyId: 1, hashVersion: 1 };
}

/** A folder for logs, removed when this process exits. */
export function makeLogFolder() {
  const folder = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'limpet-bench-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  process.once('SIGINT', () => process.exit(130));
  process.once('SIGTERM', () => process.exit(143));
  return folder;
}

export function startEngine({ folder, node, ring, done }) {
  const log = new SessionLog({ folder, name: `${node}.1` });
  const { timeOrigin } = performance;
  const engine = new LogEngine({
    node,
    incarnation: 1,
    log,
    pace: processPace,
    rank: createRank(key),
    generateId: createSessionIdGenerator(node, createFirstRankTest(key), [key], () => engine.view),
    parse: (text) => parseSessionId(text, [key]),
    deadlineMs: 10_000,
    idleMs: 3_600_000,
    absoluteMs: 36_000_000,
    keyLifeMs: 3_600_000,
    limits: { ...sessionLimitsDefault, nodeSessions: Number.POSITIVE_INFINITY },
    now: () => timeOrigin + performance.now(),
    done,
  });
  engine.enter(viewOf(1, ring));
  return { engine, log };
}

let requests = 0;

/** One request that sets attributes, in a new session when `id` is null. Gives the id. */
export function write(engine, id, set) {
  requests += 1;
  const request = requests.toString(16).padStart(32, '0');
  const held = id === null ? engine.create(engine.mint(null), request) : engine.open(id, request);
  const input = { change: { set, remove: [] }, destroy: false, carries: [], answer: null, keyed: null, bury: null };
  const { kind } = engine.commit(held, request, input);
  engine.delivered(held, request);
  engine.close(held.id, request);
  if (kind !== 'safe') throw new Error(`a write ended as ${kind}`);
  return held.id;
}
