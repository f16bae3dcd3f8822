import {
  formatKeyed,
  formatViewNumber,
  internalHeaders,
  isForSharedCaches,
  type Prior,
  type RequestId,
  type View,
} from '@limpet/core';
import type { AnswerHead } from './answer-head.ts';
import type { Connections } from './dispatch.ts';
import type { FarSide, UpgradeTarget } from './far-side.ts';
import { valuesOf } from './fast-lane/answer-reader.ts';
import type { NodeVisit } from './pools/node-affinity.ts';
import type { RequestContext } from './request-context.ts';
import type { Upstream } from './upstreams.ts';

/** What an attempt tells the worker about itself. */
export interface AttemptNote {
  readonly view: View;
  readonly attempt: number;
  readonly prior: Prior | null;
  readonly deadlineMs: number;
}

/** A node, which is told what it needs to know of the request, and names it in its answer. */
export class WorkerSide implements FarSide {
  readonly #request: RequestContext;
  readonly #upstream: Upstream;
  readonly #note: AttemptNote;
  readonly #visit: NodeVisit | null;
  readonly admits = true;

  /** `visit`: null for a request that is no user's. */
  constructor(request: RequestContext, upstream: Upstream, note: AttemptNote, visit: NodeVisit | null) {
    this.#request = request;
    this.#upstream = upstream;
    this.#note = note;
    this.#visit = visit;
  }

  get connections(): Connections {
    return this.#upstream.connectionsFor(this.#request.body);
  }

  get place(): Upstream {
    return this.#upstream;
  }

  get upgradeTarget(): UpgradeTarget {
    return { protocol: 'http:', host: 'worker', socketPath: this.#upstream.path, tls: null };
  }

  get lines(): string[] {
    return internalLines(this.#request, this.#note);
  }

  read(answer: AnswerHead): AnswerHead {
    const head = this.#visit?.read(answer, this.#upstream.member) ?? answer;
    const setCookie = this.#visit?.isOfOtherVersion ? null : (this.#request.greeting?.setCookie ?? null);
    const isFinal = head.status >= 200 || head.status === 101;
    // A cache would give it to everybody. The client's next request is greeted again.
    const isForAll = (): boolean => isForSharedCaches(valuesOf(head.lines, 'cache-control').join());
    return setCookie === null || !isFinal || isForAll()
      ? head
      : { ...head, lines: [...head.lines, 'Set-Cookie', setCookie] };
  }

  explain(head: AnswerHead): string | null {
    return explainForeign(head, this.#request.id);
  }

  whenSilent(told: () => void): () => void {
    return this.#upstream.whenSilent(told);
  }

  openTunnel(): () => void {
    this.#upstream.tunnels += 1;
    return () => {
      this.#upstream.tunnels -= 1;
    };
  }
}

function internalLines(
  { id, head, session, hasOtherSessions, keyed, body }: RequestContext,
  note: AttemptNote,
): string[] {
  const lines = [
    internalHeaders.request,
    id,
    internalHeaders.view,
    formatViewNumber(note.view),
    internalHeaders.attempt,
    String(note.attempt),
    internalHeaders.deadline,
    String(note.deadlineMs),
    internalHeaders.client,
    head.client,
  ];
  if (note.prior !== null) lines.push(internalHeaders.prior, note.prior);
  if (session !== null) lines.push(internalHeaders.session, session);
  if (hasOtherSessions) lines.push(internalHeaders.others, '1');
  if (keyed !== null) lines.push(internalHeaders.key, formatKeyed(keyed));
  if (body.kind === 'long') lines.push(internalHeaders.admit, '1');
  return lines;
}

function explainForeign({ fault, echo }: AnswerHead, id: RequestId): string | null {
  if (fault !== null) return fault;
  if (echo === id) return null;
  return echo === undefined ? 'no request id' : 'another request id';
}
