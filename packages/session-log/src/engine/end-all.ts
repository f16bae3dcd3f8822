import {
  compareViews,
  type Encoded,
  emptyInput,
  formatAddress,
  LimpetError,
  numberOf,
  type SessionId,
  type ViewNumber,
} from '@limpet/core';
import { type Engine, matcherOf, randomRequestId } from '@limpet/session';
import type { ReceivedNote } from '../files/log-set.ts';
import type { Note } from '../files/record-body.ts';
import type { SessionLog } from '../files/session-log.ts';
import type { Ownership } from '../rules/ownership.ts';
import { eachInSlices, type SessionSource } from './session-scanner.ts';

type EndAllRequest = Note & { readonly kind: 'end-all' };
type EndAllResult = Pick<Note & { readonly kind: 'ended-all' }, 'sessions' | 'isWhole'>;

export interface EndAllOptions {
  readonly address: string;
  readonly engine: Engine;
  readonly log: Pick<SessionLog, 'isSynced' | 'sync'>;
  readonly survey: SessionSource;
  readonly ownership: Ownership;
  readonly send: (note: Note) => void;
  readonly deadlineMs: number;
  readonly now: () => number;
}

/** The pause before the next attempt, in milliseconds. */
const againMs = 20;
/** In a synced log each end waits for the disk, and so many share one sync. */
const endsAtOnce = 5_000;
/** A result with this sequence number, which no question has, says that its member is still searching. */
const searchingSequence = 0;
/** A member says so after each such share of the deadline. */
const searchingShare = 1 / 4;
const incomplete: EndAllResult = { sessions: 0, isWhole: false };

/**
 * Log out everywhere: ends all sessions in which an attribute has a given value. There is no index by value, so each member scans its own
 * sessions. That is complete only within one view, so the search restarts if the view changes before all members have replied.
 */
export class EndAll {
  readonly #options: EndAllOptions;
  /** By sequence number and address. */
  readonly #asked = new Map<string, (ended: EndAllResult) => void>();
  /** For each search under way: the sessions that got a new id meanwhile, and may be in a part of the index that it has passed. */
  readonly #renewed = new Set<SessionId[]>();
  /** When each member has last said that it is still searching, by address. */
  readonly #searchingAtMs = new Map<string, number>();
  #sequence = 0;

  constructor(options: EndAllOptions) {
    this.#options = options;
  }

  get isWaiting(): boolean {
    return this.#asked.size > 0;
  }

  /** The view has changed. */
  entered(): void {
    for (const reply of this.#asked.values()) reply(incomplete);
    this.#searchingAtMs.clear();
  }

  renewed(id: SessionId): void {
    for (const ids of this.#renewed) ids.push(id);
  }

  receive({ log, note }: ReceivedNote): void {
    const { address, ownership, send, now, deadlineMs } = this.#options;
    if (note.kind === 'ended-all' && note.to === address) {
      if (note.sequence === searchingSequence) this.#searchingAtMs.set(log, now());
      else this.#asked.get(`${note.sequence} ${log}`)?.(note);
    }
    if (note.kind !== 'end-all' || !ownership.isMember) return;
    const reply = (sequence: number, ended: EndAllResult): void =>
      send({ kind: 'ended-all', to: log, sequence, ...ended });
    let toldAtMs = now();
    const onProgress = (): void => {
      if (now() - toldAtMs < searchingShare * deadlineMs) return;
      toldAtMs = now();
      reply(searchingSequence, incomplete);
    };
    void this.#endHere(note, onProgress).then((ended) => reply(note.sequence, ended));
  }

  /**
   * Resolves with the number of ended sessions, once every match that was acknowledged before the call has ended. Rejects with
   * LIMPET_DEADLINE when a member is silent for too long; some may have ended then, and the call may be repeated.
   */
  async everywhere(attribute: string, value: Encoded): Promise<number> {
    const { ownership, deadlineMs, now, send } = this.#options;
    const untilMs = now() + deadlineMs;
    let sessions = 0;
    while (now() < untilMs) {
      const { view } = ownership;
      if (view !== null && view.ring.length > 0 && ownership.isMember && ownership.isSharedView) {
        this.#sequence += 1;
        const question = { kind: 'end-all', view: numberOf(view), sequence: this.#sequence, attribute, value } as const;
        const primaries = Object.values(view.members).filter(({ id }) => view.ring.includes(id));
        const replies = primaries.map((member) => this.#ask(formatAddress(member), question, untilMs));
        send(question);
        const ended = await Promise.all(replies);
        for (const one of ended) sessions += one.sessions;
        if (ended.every(({ isWhole }) => isWhole)) return sessions;
      }
      await new Promise((resolve) => setTimeout(resolve, againMs));
    }
    const what = `not every node has ended its sessions with that ${attribute}, ${sessions} have ended; repeat it`;
    throw new LimpetError('LIMPET_DEADLINE', { ms: deadlineMs, what });
  }

  #ask(address: string, question: EndAllRequest, untilMs: number): Promise<EndAllResult> {
    if (address === this.#options.address) return this.#endHere(question);
    const name = `${question.sequence} ${address}`;
    return new Promise((resolve) => {
      const reply = (ended: EndAllResult): void => {
        clearTimeout(timer);
        this.#asked.delete(name);
        resolve(ended);
      };
      const { now, deadlineMs } = this.#options;
      const onDue = (): void => {
        const leftMs = (this.#searchingAtMs.get(address) ?? Number.NEGATIVE_INFINITY) + deadlineMs - now();
        if (leftMs > 0) timer = setTimeout(onDue, leftMs);
        else reply(incomplete);
      };
      let timer = setTimeout(onDue, Math.max(0, untilMs - now()));
      this.#asked.set(name, reply);
    });
  }

  async #endHere({ view, attribute, value }: EndAllRequest, onProgress = (): void => {}): Promise<EndAllResult> {
    if (!this.#knowsAllIn(view)) return incomplete;
    const { survey, log } = this.#options;
    const matches = matcherOf(value);
    const renewed: SessionId[] = [];
    this.#renewed.add(renewed);
    let sessions = 0;
    let hasFailed = false;
    const ending: Promise<void>[] = [];
    const untilEnded = (): Promise<unknown> => Promise.all(ending.splice(0));
    const end = async (id: SessionId): Promise<void> => {
      try {
        if (await this.#end(id)) sessions += 1;
      } catch {
        hasFailed = true;
      }
    };
    const endIfMatch = (id: SessionId): Promise<unknown> | undefined => {
      onProgress();
      const own = hasFailed ? undefined : survey.record(id)?.attributes.get(attribute);
      if (own === undefined || !matches(own)) return undefined;
      return ending.push(end(id)) < endsAtOnce ? undefined : untilEnded();
    };
    try {
      await eachInSlices(survey.ids(), endIfMatch);
      // A session may get a new id until its end is committed.
      while (ending.length + renewed.length > 0) {
        for (const id of renewed.splice(0)) await endIfMatch(id);
        await untilEnded();
      }
      // An earlier call may have ended sessions, and still wait for the disk.
      if (log.isSynced) await log.sync();
      return { sessions, isWhole: !hasFailed && this.#knowsAllIn(view) };
    } catch {
      return { sessions, isWhole: false };
    } finally {
      this.#renewed.delete(renewed);
    }
  }

  /** False when the session had ended already. Rejects when it could not be ended. */
  async #end(id: SessionId): Promise<boolean> {
    const [{ engine }, request] = [this.#options, randomRequestId()];
    try {
      const handle = await engine.open(id, request);
      if (handle === null) return false;
      const { kind } = await engine.commit(handle, request, { ...emptyInput, destroy: true });
      if (kind !== 'safe' && kind !== 'gone') throw new Error(`the session was not ended: ${kind}`);
      return kind === 'safe';
    } finally {
      engine.close(id, request);
    }
  }

  #knowsAllIn(view: ViewNumber): boolean {
    const { view: current, isClear } = this.#options.ownership;
    return isClear && current !== null && compareViews(current, view) === 0;
  }
}
