import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  createFirstRankTest,
  createRank,
  evictableMark,
  idleTimeoutAttribute,
  type NodeId,
  nodeIdAt,
  parseSessionId,
  type RequestId,
  type SessionId,
  sipKey,
  type View,
} from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { expect, onTestFinished } from 'vitest';
import { type LogFiles, nodeFiles } from '../files/log-files.ts';
import { SessionLog } from '../files/session-log.ts';
import { turnMs } from './background-limits.ts';
import { LogEngine } from './log-engine.ts';
import { createSessionIdGenerator } from './session-id-generator.ts';

export const key = sipKey(new Uint8Array(16).fill(3));
export const ring = [nodeIdAt(1), nodeIdAt(2)] as const;
const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
export const view: View = { term: 1, number: 1, ring, leaving: [], members, copies: 2, keyId: 1, hashVersion: 1 };
const safe: object = { kind: 'safe' };
export const lifetimes = { deadlineMs: 10_000, idleMs: 3_600_000, absoluteMs: 36_000_000, keyLifeMs: 3_600_000 };
let requests = 0;

/** An engine whose turns and clock the test controls. The clock also advances by `readingMs` whenever it is read. */
export class EngineWorker {
  readonly log: SessionLog;
  readonly engine: LogEngine;
  nowMs = 1_800_000_000_000;
  readingMs = 0;
  /** How often it has woken the cluster. */
  wakes = 0;
  #turn = (): void => {};

  constructor(folder: string, node: NodeId, files: LogFiles, bytesMax?: number, isSynced = false) {
    this.log = new SessionLog({ folder, name: `${node}.1`, segmentBytesMin: 256 * 1024, files, bytesMax, isSynced });
    this.engine = new LogEngine({
      ...{ node, incarnation: 1, log: this.log, rank: createRank(key), done: () => {} },
      ...lifetimes,
      generateId: createSessionIdGenerator(node, createFirstRankTest(key), [key], () => view),
      parse: (text) => parseSessionId(text, [key]),
      now: () => {
        this.nowMs += this.readingMs;
        return this.nowMs;
      },
      pace: {
        every: (_, act) => {
          this.#turn = act;
          return () => {};
        },
        isQuiet: false,
        markActive: () => {
          this.wakes += 1;
        },
        addWork: () => {},
      },
    });
    this.engine.enter(view);
    onTestFinished(() => {
      this.engine.stop();
      this.log.close();
    });
  }

  /** Returns by how much `measure` has grown in the turn. */
  turn(afterMs = turnMs, measure = (): number => 0): number {
    const before = measure();
    this.nowMs += afterMs;
    this.#turn();
    return measure() - before;
  }

  /** One request, on a new session if `id` is null. It writes so many bytes, or only reads. */
  request(
    id: SessionId | null,
    bytes: number | null,
    { isEvictable = false, isProvisional = false, verdict = safe } = {},
  ): SessionHandle {
    const { engine } = this;
    requests += 1;
    const request = requests.toString(16).padStart(32, '0') as RequestId;
    const held = (id === null ? engine.create(engine.mint(null), request) : engine.open(id, request)) as SessionHandle;
    const change = { set: new Map([['value', new Uint8Array(bytes ?? 0)]]), remove: [] };
    if (isEvictable) change.set.set(idleTimeoutAttribute, Buffer.from(evictableMark));
    const input = { change, destroy: false, carries: [], answer: null, keyed: null, bury: null, isProvisional };
    if (bytes !== null) expect(engine.commit(held, request, input)).toEqual(verdict);
    engine.close(held.id, request);
    return held;
  }

  /** Creates sessions slowly enough for the cache to admit them. */
  fillCache(count: number): readonly SessionHandle[] {
    return Array.from({ length: count }, (_, at) => {
      if (at % 50 === 0) this.turn();
      return this.request(null, 10);
    });
  }
}

export function startWorkers(
  files = nodeFiles,
  bytesMax?: number,
): readonly [EngineWorker, EngineWorker, folder: string] {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const workers = [
    new EngineWorker(folder, ring[0], files, bytesMax),
    new EngineWorker(folder, ring[1], files, bytesMax),
  ] as const;
  for (const worker of workers) worker.turn();
  return [...workers, folder];
}
