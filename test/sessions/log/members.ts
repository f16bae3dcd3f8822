import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  createFirstRankTest,
  createRank,
  formatAddress,
  type Member,
  type NodeId,
  parseSessionId,
  type SessionLimits,
  sipKey,
  type View,
} from '@limpet/core';
import { createSessionIdGenerator, LogEngine, SessionLog } from '@limpet/session-log';
import { processPace } from '@limpet/system';

const key = sipKey(randomBytes(16));
export const rank = createRank(key);

export interface MembersOptions {
  readonly deadlineMs?: number;
  readonly limits?: SessionLimits;
  readonly segmentBytesMin?: number;
  readonly bytesMax?: number;
}

export interface LogMember {
  readonly member: Member;
  readonly engine: LogEngine;
  readonly log: SessionLog;
  /** The newest view that it has reported done. */
  done: View | null;
}

/** Members of one cluster in one process: each has an engine and a log of its own, and they know of each other by their logs only. */
export class LogMembers {
  readonly folder = mkdtempSync(join(tmpdir(), 'limpet-members-'));
  readonly idleMs = 60_000;
  readonly absoluteMs = 300_000;
  readonly keyLifeMs = 40_000;
  readonly living = new Map<NodeId, LogMember>();
  readonly #options: MembersOptions;
  #offsetMs = 0;
  #view: View | null = null;
  readonly #incarnations = new Map<NodeId, number>();

  constructor(options: MembersOptions = {}) {
    this.#options = options;
  }

  get view(): View {
    if (this.#view === null) throw new Error('nobody has started');
    return this.#view;
  }

  advance(ms: number): void {
    this.#offsetMs += ms;
  }

  /** Starts a worker that is in no view yet. */
  start(id: NodeId): LogMember {
    const incarnation = (this.#incarnations.get(id) ?? 0) + 1;
    this.#incarnations.set(id, incarnation);
    const member = { id, incarnation };
    const { segmentBytesMin, deadlineMs = 5_000, limits } = this.#options;
    const log = new SessionLog({
      folder: this.folder,
      name: formatAddress(member),
      bytesMax: this.#options.bytesMax,
      ...(segmentBytesMin !== undefined && { segmentBytesMin }),
    });
    const started: LogMember = {
      member,
      log,
      done: null,
      engine: new LogEngine({
        node: id,
        incarnation,
        log,
        pace: processPace,
        rank,
        generateId: createSessionIdGenerator(id, createFirstRankTest(key), [key], () => started.engine.view),
        parse: (text) => parseSessionId(text, [key]),
        deadlineMs,
        idleMs: this.idleMs,
        absoluteMs: this.absoluteMs,
        keyLifeMs: this.keyLifeMs,
        now: () => 1_000_000_000 + performance.now() + this.#offsetMs,
        ...(limits !== undefined && { limits }),
        done: (view) => {
          started.done = view;
        },
      }),
    };
    this.living.set(id, started);
    return started;
  }

  /** Tells everyone, or only `listeners`, of a view with this ring and these that leave. */
  publish(ring: readonly NodeId[], leaving: readonly NodeId[] = [], listeners = [...this.living.values()]): View {
    const members = Object.fromEntries(
      [...ring, ...leaving].flatMap((id) => {
        const member = this.living.get(id)?.member ?? this.#view?.members[id];
        return member === undefined ? [] : [[id, member]];
      }),
    );
    const number = (this.#view?.number ?? 0) + 1;
    this.#view = { term: 1, number, ring, leaving, members, copies: 2, keyId: 1, hashVersion: 1 };
    for (const { engine } of listeners) engine.enter(this.#view);
    return this.#view;
  }

  /** As SIGKILL does: it writes and reads nothing more. */
  kill(id: NodeId): void {
    const killed = this.living.get(id);
    killed?.engine.stop();
    killed?.log.close();
    this.living.delete(id);
  }

  stop(): void {
    for (const id of [...this.living.keys()]) this.kill(id);
    rmSync(this.folder, { recursive: true, force: true });
  }
}
