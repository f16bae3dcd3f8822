import {
  type AttemptEnd,
  assert,
  CrashSuspects,
  type CrashTrial,
  decideRetry,
  decideSuspicion,
  implicatesRequest,
  isIdempotent,
  isSafe,
  isStoreRejection,
  isUnreportedCrash,
  type Member,
  type NodeId,
  type SessionId,
  type SuspectStatus,
  type Suspicion,
  storeRejections,
  unreachable,
  type View,
  type ViewNumber,
  versionSlotOfMember,
} from '@limpet/core';
import type { BodyChunk } from '../connection/bytes.ts';
import type { ResponseHead } from '../http/response-head.ts';
import {
  type CrashQuarantine,
  type Destination,
  holdPermit,
  isLocalExhaustion,
  type SessionRequests,
} from '../limits/concurrency.ts';
import { deathProofMs, quarantineHoldMs, quarantineWaitMs, singleReadBytesMax } from '../limits/limits.ts';
import { warnRateLimited } from '../log/log.ts';
import type { NodeAffinityRequest } from '../pools/node-affinity.ts';
import { decideRoute, type RoutingTable } from '../rules/route.ts';
import type { SessionPlace } from '../rules/session-place.ts';
import { decideCaching } from '../rules/version-caching.ts';
import { authenticatedUpstreams, type NodeConnections } from '../upstream/upstream-connections.ts';
import { recordCrash, requesterOf, routeHashOf } from './crash-evidence.ts';
import { type AttemptInfo, internalLines } from './internal-lines.ts';
import {
  followVersionCookie,
  KeptVersionRoute,
  type MoveContext,
  markPageAhead,
  needsVersionRoute,
} from './kept-versions.ts';
import { NodeAttempt } from './node-attempt.ts';
import type { ForwardStep, ProxyRequest, Router } from './request.ts';
import { findEarlier, RequestHold } from './request-hold.ts';
import { type FailedAttempt, type FinalResult, failureResult, refusedResult, resultOfOutcome } from './results.ts';
import { RetryDelay } from './retry-delay.ts';

/** The part of a balancer that routing to nodes needs. The simulator has its own. */
export interface NodeContext extends MoveContext {
  /** `inFlight` is called without its object. */
  readonly upstreams: { get(member: Member): NodeConnections; readonly inFlight: (member: Member) => number };
  readonly suspects: CrashSuspects;
  readonly quarantine: CrashQuarantine;
  /** Limits the concurrent requests of each session. */
  readonly sessions: SessionRequests;
  /** Tells the supervisor that a connection to this node broke. */
  readonly reportReset: (to: NodeConnections) => void;
  /** Called whenever a node is chosen for a request. */
  readonly onAttempt?: () => void;
}

const nowhere: readonly Member[] = [];
const noAddresses: readonly string[] = [];

/** Chooses among the app's nodes for one request, and decides on retries (contributing/design.md). */
export class NodeRouter implements Router {
  chosen = '';
  readonly #context: NodeContext;
  readonly #request: ProxyRequest;
  /** Session affinity for a user without a session of Limpet; null: the request is the balancer's own. */
  readonly #affinityRequest: NodeAffinityRequest | null;
  /** Null unless the request may belong to a page of another version. */
  readonly #kept: KeptVersionRoute | null;
  /** The node of the present attempt, and the view by which it was chosen. */
  #upstream: NodeConnections | null = null;
  #view: View | null = null;
  readonly #viewAtArrival: View | null;
  /** The present attempt is sent, and has not ended. */
  #isSent = false;
  #retryDelay: RetryDelay | null = null;
  /** Workers that died while they ran this request. */
  #deaths = 0;
  /** Addresses of the workers that this request may have crashed. */
  #ended = noAddresses;
  /** Number of deaths that it certainly did not cause. */
  #cleared = 0;
  #avoid: NodeId | null = null;
  #releaseQuarantine: (() => void) | null = null;
  /** The request has been in the crash quarantine, so all further attempts must be too. */
  #isSerial = false;
  /** Set if the request tests whether a refusal is still needed. */
  #trial: CrashTrial | null = null;
  #trialTimer: NodeJS.Timeout | undefined;
  #requestHold: RequestHold | null = null;
  /** A worker has not read it, and is dead or ending. */
  #wasUnsent = false;

  constructor(context: NodeContext, request: ProxyRequest, affinityRequest: NodeAffinityRequest | null) {
    this.#context = context;
    this.#request = request;
    this.#affinityRequest = affinityRequest;
    this.#viewAtArrival = context.cluster.view;
    const isKeeping = affinityRequest !== null && needsVersionRoute(request);
    this.#kept = isKeeping ? new KeptVersionRoute(context, request) : null;
  }

  /** Under plain Node, a read whose client has left runs in the process that it has reached, and ends with that process. */
  get dropsLeftReads(): boolean {
    return this.#wasUnsent || this.#requestHold?.hasLackedWorker === true;
  }

  admit(): ForwardStep {
    const { session, settings } = this.#request;
    if (session !== null) {
      this.#request.sessionPermit = this.#context.sessions.enter(session, settings.clientLimits.sessionRequests);
      if (this.#request.sessionPermit === null) return this.#awaitSession(session);
    }
    return this.#context.suspects.isEmpty ? null : this.#checkSuspicion();
  }

  choose(): ForwardStep {
    const { isShared, isOpen } = this.#request.settings.versions;
    const isFirst = this.#view === null && this.#affinityRequest !== null;
    const moving = isShared && isOpen && isFirst ? followVersionCookie(this.#context, this.#request) : null;
    return moving?.then(() => this.#chooseVersion()) ?? this.#chooseVersion();
  }

  #chooseVersion(): ForwardStep {
    return this.#kept?.prepare()?.then(() => this.#chooseNode()) ?? this.#chooseNode();
  }

  #chooseNode(): ForwardStep {
    const { cluster } = this.#context;
    const request = this.#request;
    const isOpen = cluster.hasReadyNodes && cluster.startGate?.hasWaiting !== true;
    if (isOpen && !this.#isDelayed && findEarlier(cluster, request) === null) return this.#chooseNow();
    return this.#hold.untilSendable().then((hasNodes) => {
      if (!hasNodes) return request.giveUp('LIMPET_NO_NODE');
      return request.isUnwanted ? null : this.#chooseNow();
    });
  }

  send(): void {
    assert(this.#upstream !== null && this.#view !== null, 'a node is chosen before an attempt');
    const { attempts, waitLeftMs } = this.#request;
    const { prior, runs } = attempts;
    // Above 1 the worker checks the session's request log before it runs anything, so attempts at which nothing ran do not count.
    const attempt = prior === null ? 1 : runs + 1;
    const announcesStart = this.#place?.target?.holdsNext === true || isLarge(this.#request);
    this.#isSent = true;
    this.#upstream.interruptions.begin();
    this.sendTo(this.#upstream, { view: this.#view, attempt, prior, deadlineMs: waitLeftMs, announcesStart });
  }

  /** The only use of a socket here. The simulator overrides it. */
  protected sendTo(upstream: NodeConnections, info: AttemptInfo): void {
    const request = this.#request;
    const attempt = new NodeAttempt(request, upstream, info.announcesStart);
    attempt.send(request.head, internalLines(request, info), undefined, this.#requestHold?.needsNewConnection);
  }

  readHead(head: ResponseHead): void {
    assert(this.#upstream !== null, 'a node stays chosen until its attempt is concluded');
    if (head.verdict === undefined) this.#place?.pass();
    // A stream may never end, so it has succeeded when its worker has survived for a while.
    if (this.#trial !== null && head.isFinal) this.#trialTimer = setTimeout(this.#trial.succeed, quarantineHoldMs);
    if (!head.isFinal || this.#affinityRequest === null) return;
    if (head.verdict === undefined) this.#requestHold?.pass?.(head.status);
    const { member, responses } = this.#upstream;
    if (head.verdict === undefined) responses.requests += 1;
    if (head.verdict === undefined && head.status >= 500) responses.errors += 1;
    const { settings, assignment, session } = this.#request;
    const { versions } = settings;
    // First, because a response that is private anyway need not go without Limpet's cookies.
    const caching = decideCaching({
      isSplit: versions.isSplit,
      isMain: versionSlotOfMember(member) === versions.usualVersionSlot,
      isShown: session !== null || assignment?.isDrawn !== true,
      dependsOnPage: this.#kept?.isAsset === false,
    });
    if (caching !== 'any') head.makePrivate(caching === 'none');
    if ((this.#kept?.lookupVersionSlot ?? null) === null) this.#affinityRequest.readHead(head, member);
    this.#kept?.readHead(head, member);
    if (settings.keepOldMs > 0 || versions.isShared) markPageAhead(this.#request, head, versionSlotOfMember(member));
    if (assignment?.setCookie && !this.#affinityRequest.keepsVersionCookie) head.addCookies([assignment.setCookie]);
  }

  isMiss(head: ResponseHead): boolean {
    return this.#upstream !== null && this.#kept?.isMiss(head, this.#upstream.member) === true;
  }

  readBody(chunk: BodyChunk): void {
    this.#affinityRequest?.readBody(chunk);
  }

  served(): void {
    const { suspects } = this.#context;
    this.#trial?.succeed();
    if (suspects.isEmpty) suspects.recordAnswered(routeHashOf(this.#request.head));
    else suspects.served(this.#route, this.#request.session);
  }

  /** A crash counts against the request that was running, although nobody waits for its response. */
  abandoned(): void {
    const upstream = this.#upstream;
    assert(upstream !== null, 'a node stays chosen until its attempt is concluded');
    const onDeath = async (): Promise<void> => {
      if ((await this.#recordDeath(upstream)) === 'alone') this.#reportCulprit();
    };
    upstream.interruptions.countAbandoned(() => void onDeath(), performance.now());
  }

  release(): void {
    this.#endAttempt();
    if (this.#upstream !== null) this.#upstream.inFlight -= 1;
    this.#upstream = null;
  }

  #endAttempt(): void {
    if (this.#isSent) this.#upstream?.interruptions.end();
    this.#isSent = false;
  }

  close(): void {
    this.#requestHold?.pass?.(null);
    if (this.#ended !== noAddresses)
      this.#context.suspects.restartPause(this.#route, this.#request.session, performance.now());
    if (this.#trial !== null) {
      clearTimeout(this.#trialTimer);
      this.#trial.end(performance.now());
    }
    this.#releaseQuarantine?.();
    this.#request.sessionPermit?.leave();
  }

  /** The session has as many concurrent requests as it may. */
  async #awaitSession(session: SessionId): Promise<FinalResult | null> {
    const { settings, waitLeftMs } = this.#request;
    const waiting = this.#context.sessions.wait(session, settings.clientLimits.sessionRequests, waitLeftMs);
    this.#request.sessionPermit = await this.#request.waitFor(waiting);
    if (this.#request.sessionPermit !== null) return this.#checkSuspicion();
    this.#context.refusals.record('sessionRequests');
    return this.#request.giveUp('LIMPET_SESSION_BUSY');
  }

  #checkSuspicion(): ForwardStep {
    const standing = this.#standing;
    if (standing.kind === 'free') return null;
    if (standing.kind === 'refused') return this.#tryOrRefuse(standing);
    const { waitLeftMs } = this.#request;
    const waitMs = standing.isCertain ? waitLeftMs : Math.min(quarantineWaitMs, waitLeftMs / 2);
    return this.#enterQuarantine(waitMs).then((isIn) => {
      // The requests before it in the quarantine may have crashed more workers.
      const now = this.#standing;
      if (now.kind === 'refused') return this.#tryOrRefuse(now);
      return isIn || !standing.isCertain ? null : this.#request.giveUp('LIMPET_NOT_EXECUTED');
    });
  }

  /** After the pause, and while all nodes serve, one request is let through as a trial. */
  #tryOrRefuse({ why, forMs }: SuspectStatus & { readonly kind: 'refused' }): FinalResult | null {
    const { suspects, cluster, log } = this.#context;
    if (forMs === 0 && cluster.isWhole) {
      this.#trial = suspects.beginTrial(this.#route, this.#request.session, performance.now());
      this.#isSerial = true;
      return null;
    }
    const whom = why === 'route' ? 'everybody' : 'its session';
    const text = `requests like one that crashed workers are refused to ${whom}, until a trial request succeeds or you restart the app`;
    warnRateLimited(log, `refused to ${whom}`, requesterOf(this.#request), text);
    const retryAfter = Math.max(1, Math.ceil(forMs / 1000));
    return { kind: 'page', code: 'LIMPET_REFUSED', outcome: 'not-executed', retryAfter };
  }

  get #standing(): SuspectStatus {
    return this.#context.suspects.standing(this.#route, this.#request.session, performance.now());
  }

  get #route(): string {
    return CrashSuspects.route(this.#request.head.method, this.#request.head.path);
  }

  /** Only one node has this user's state. */
  get #isPinned(): boolean {
    return this.#request.session !== null || this.#affinityRequest?.isPinned === true;
  }

  get #delay(): RetryDelay {
    this.#retryDelay ??= new RetryDelay(this.#context.cluster, this.#request, () => this.#isPinned);
    return this.#retryDelay;
  }

  get #place(): SessionPlace<Destination> | undefined {
    return this.#request.sessionPermit?.place;
  }

  get #hold(): RequestHold {
    this.#requestHold ??= new RequestHold(this.#context.cluster, this.#request);
    return this.#requestHold;
  }

  /** A user's request that has been sent before, or held until another view. */
  get #isDelayed(): boolean {
    return (
      this.#affinityRequest !== null && (this.#view !== null || this.#context.cluster.view !== this.#viewAtArrival)
    );
  }

  #chooseNow(): FinalResult | null {
    const { table } = this.#context.cluster;
    const { session, cache, head, receivedMs } = this.#request;
    const primary = table && (session === null ? this.#pickWithoutSession(table) : cache.primaryOf(session, table));
    if (table === null || primary === null) return this.#request.giveUp('LIMPET_NO_NODE');
    const { member, view } = this.#findFormerPrimary(primary) ?? { member: primary, view: table.view };
    const upstream = this.#context.upstreams.get(member);
    const isDelayed = this.#isDelayed;
    const isAdmitted = isDelayed || this.#affinityRequest === null || upstream.admits(receivedMs);
    if (upstream.isFull || !isAdmitted) return this.#request.giveUp('LIMPET_OVERLOADED');
    this.#context.onAttempt?.();
    upstream.inFlight += 1;
    this.#upstream = upstream;
    this.#view = view;
    // Delayed writes would leave together, and a busy worker reads its connections in an order of its own.
    this.#place?.moveTo({ member, view, holdsNext: isDelayed && !isSafe(head.method) });
    this.chosen = member.id;
    return null;
  }

  /**
   * Where the earlier request has gone, if the session has moved since. It may lie there unread, so this one goes the same way until an
   * attempt has failed: that worker runs both, or refuses both in their order.
   */
  #findFormerPrimary(primary: Member): Destination | null {
    const former = this.#retryDelay === null ? (this.#place?.earlier?.target ?? null) : null;
    return former !== null && former.member.id !== primary.id && this.#context.cluster.isListed(former.member)
      ? former
      : null;
  }

  #pickWithoutSession(table: RoutingTable): Member | null {
    const lookupVersionSlot = this.#kept?.lookupVersionSlot ?? null;
    if (lookupVersionSlot === null) {
      const signedIn = this.#findSignedIn(table.view);
      const known = this.#affinityRequest?.choose(table, this.#avoid, signedIn) ?? signedIn[0] ?? null;
      if (known !== null) return known;
    }
    const draws: [number, number] = [Math.random(), Math.random()];
    const newClient = {
      versionSlot: lookupVersionSlot ?? this.#request.assignment?.versionSlot ?? null,
      avoid: this.#avoid,
    };
    const route = decideRoute(table, null, this.#context.upstreams.inFlight, draws, newClient);
    return route.kind === 'none' ? null : route.member;
  }

  /** The members at which the client has authenticated its connection (NTLM, Negotiate). */
  #findSignedIn({ ring, members }: View): readonly Member[] {
    const authenticated = authenticatedUpstreams(this.#request);
    if (authenticated === null) return nowhere;
    const others = ring.flatMap((id) => (id === this.#avoid ? [] : (members[id] ?? [])));
    return others.filter((member) => authenticated.has(this.#context.upstreams.get(member)));
  }

  failed(result: FailedAttempt): ForwardStep {
    const [upstream, view] = [this.#upstream, this.#view];
    assert(upstream !== null && view !== null, 'a node stays chosen until its attempt is concluded');
    this.#endAttempt();
    if (hasNotRun(result)) this.#place?.moveTo(null);
    else this.#place?.withdraw();
    switch (result.kind) {
      case 'verdict':
        // This attempt did not run, so the earlier ones determine the outcome.
        if (result.outcome === 'not-executed') return this.#request.giveUp('LIMPET_NOT_EXECUTED');
        if (result.outcome === 'schema') return this.#request.giveUp('LIMPET_SESSION_SCHEMA');
        if (result.outcome === 'reused') return { kind: 'page', code: 'LIMPET_KEY_REUSED', outcome: 'not-executed' };
        if (result.outcome === 'unwritable')
          return { kind: 'page', code: 'LIMPET_SESSION_LOG_FULL', outcome: 'full', retryAfter: 1 };
        if (isStoreRejection(result.outcome))
          return { kind: 'page', code: storeRejections[result.outcome], outcome: 'full', retryAfter: 1 };
        if (result.outcome === 'executed' || result.outcome === 'unknown')
          this.#request.attempts.explain(explainVerdict(result.outcome, this.#request.attempts.prior !== null));
        return resultOfOutcome(result.outcome, result.isLate);
      case 'ended':
      case 'missing':
        if (result.kind === 'ended') this.#request.skipSession();
        this.#request.attempts.excuseNode();
        return null;
      case 'refused':
        this.#delay.reroutes += 1;
        return this.#retryOrEnd({ kind: 'refused' }, upstream, result.view);
      case 'unsent':
        if (isLocalExhaustion(result.why)) {
          // At the same node it would wait again, behind later requests. One that needs no certain node tries another.
          if (this.#isPinned || this.#avoid !== null) return this.#request.giveUp('LIMPET_OVERLOADED');
          this.#avoid = upstream.member.id;
          return null;
        }
        this.#wasUnsent = true;
        this.#delay.countUnsent(view);
        this.#avoid = upstream.member.id;
        this.#context.reportReset(upstream);
        return this.#retryOrEnd({ kind: 'unsent' }, upstream);
      case 'broken':
        this.#avoid = upstream.member.id;
        this.#context.reportReset(upstream);
        if (result.out) return this.#cutAfter(upstream, result.why);
        return this.#awaitDeath(result, upstream).then((end) => this.#retryOrEnd(end, upstream));
      case 'late':
      case 'malformed':
        if (result.kind === 'late' && this.#request.upgrade === null) this.#context.refusals.record('answerTimeMs');
        return this.#retryOrEnd({ kind: result.kind }, upstream);
      default:
        return unreachable(result);
    }
  }

  /** Part of the response is sent, so no retry is possible. A crash is still recorded against the request. */
  async #cutAfter(upstream: NodeConnections, why: string | undefined): Promise<FinalResult> {
    this.#request.down.cut();
    const about = { request: this.#request.id, node: this.chosen, why };
    const warn = (): void =>
      warnRateLimited(this.#context.log, `cut by ${about.node}`, about, 'a node broke off its response');
    const isEventStream = this.#context.eventStreams.has(this.#request.down);
    if (!isEventStream) warn();
    const end = await this.#awaitDeath({ back: 'part' }, upstream);
    // Limpet itself closes the event streams of a worker that it replaces.
    if (isEventStream && !this.#context.cluster.isReplaced(upstream.member)) warn();
    if (end.kind === 'died' && end.suspicion === 'alone') this.#reportCulprit();
    return { kind: 'done' };
  }

  /** The request fails unless its worker's death is proven. */
  get #needsProof(): boolean {
    const { head, replayable, session, declared, down } = this.#request;
    return !isIdempotent(head.method) && replayable && (declared || session !== null) && !down.isGone;
  }

  /**
   * Waits for the proof of the worker's death: a broken connection alone proves nothing. A busy supervisor may send the proof late, so a
   * request that needs it goes on waiting if the worker no longer listens.
   */
  async #awaitDeath({ back, isUnstarted }: BrokenConnection, upstream: NodeConnections): Promise<AttemptEnd> {
    const { cluster } = this.#context;
    clearTimeout(this.#trialTimer);
    const request = this.#request;
    const isRemoved = (): boolean => !cluster.isListed(upstream.member);
    const uncount = isUnstarted ? null : upstream.interruptions.countBroken();
    const isProven =
      (await request.waitUntil(isRemoved, deathProofMs)) ||
      ((isUnstarted || this.#needsProof) && !(await upstream.isListening()) && (await request.waitUntil(isRemoved)));
    if (!isProven) {
      uncount?.();
      request.attempts.markUnfinished();
      request.attempts.explain('it closed the connection, and the supervisor has not confirmed its death');
      return { kind: 'reset', back };
    }
    if (isUnstarted) return { kind: 'unsent' };
    request.attempts.explain('its worker ended during the request');
    const suspicion = await this.#recordDeath(upstream);
    // A retry of a trial request would crash a second worker.
    const hasFailed = this.#trial !== null && implicatesRequest(suspicion);
    return { kind: 'died', back, suspicion: hasFailed ? 'alone' : suspicion };
  }

  /** Records that the worker has died while it may have run this request. */
  async #recordDeath(upstream: NodeConnections): Promise<Suspicion> {
    const death = this.#context.cluster.deathOf(upstream.member);
    const running = isUnreportedCrash(death) ? await upstream.interruptions.count() : 0;
    const found = decideSuspicion(death, this.#request.id, running);
    const about = {
      route: this.#route,
      isSerial: this.#isSerial,
      ended: upstream.address,
      thrower: death?.thrower,
      isEventStream: this.#context.eventStreams.has(this.#request.down),
    };
    const suspicion = recordCrash(this.#context.suspects, this.#request, found, about);
    this.#deaths += 1;
    if (implicatesRequest(suspicion)) this.#ended = [...this.#ended, upstream.address];
    else if (suspicion === 'none') this.#cleared += 1;
    return suspicion;
  }

  /** Carries out the decision of `decideRetry`. `named`: the view in the worker's 421. */
  async #retryOrEnd(
    end: AttemptEnd,
    upstream: NodeConnections,
    named: ViewNumber | null = null,
  ): Promise<FinalResult | null> {
    const { head, session, declared } = this.#request;
    const next = decideRetry({
      method: head.method,
      declared,
      hasSession: session !== null,
      replayable: this.#request.replayable,
      end,
      attempts: this.#request.attempts.runs,
      reroutes: this.#delay.reroutes,
      unsent: this.#delay.unsent,
      deaths: this.#deaths,
      suspected: this.#ended.length,
      cleared: this.#cleared,
      prior: this.#request.attempts.prior,
      mayRun: this.#request.attempts.mayRun,
    });
    if (next.kind === 'respond') {
      if (next.culprit) await this.#respondAfterRecovery();
      return end.kind === 'malformed' ? refusedResult(next) : failureResult(next);
    }
    this.#context.log.debug(
      { request: this.#request.id, node: upstream.member.id, end: end.kind },
      'another attempt follows',
    );
    // A request that has run nowhere adds no load.
    this.#request.attempts.planRetry(next.prior, next.prior !== null);
    this.#releaseQuarantine?.();
    this.#releaseQuarantine = null;
    await this.#hold.untilStarted();
    if (!(await this.#delay.until(next.wait, upstream.member, this.#view, named)))
      return this.#request.giveUp('LIMPET_NOT_EXECUTED');
    // A suspected request stays in the crash quarantine for all further attempts, also after a 421.
    if (!next.serial && !this.#isSerial) return null;
    const mayRun = (await this.#enterQuarantine()) && (this.#trial !== null || this.#standing.kind !== 'refused');
    return mayRun ? null : this.#request.giveUp('LIMPET_NOT_EXECUTED');
  }

  async #enterQuarantine(waitMs = this.#request.waitLeftMs): Promise<boolean> {
    const { cluster, quarantine } = this.#context;
    const request = this.#request;
    const keptMs = request.waitLeftMs - waitMs;
    // A suspected request does not hold back the others of its user.
    this.#place?.withdraw();
    const release = await request.waitFor(quarantine.acquire(waitMs));
    if (release === null) return false;
    if (!(await request.waitUntil(() => cluster.isWhole, Math.max(0, request.waitLeftMs - keptMs)))) {
      release();
      return false;
    }
    this.#isSerial = true;
    this.#releaseQuarantine = holdPermit(release, quarantineHoldMs);
    return true;
  }

  /** Delays the error page until the cluster has recovered, so that a client in a loop cannot crash nodes faster than they restart. */
  async #respondAfterRecovery(): Promise<void> {
    this.#reportCulprit();
    const { cluster } = this.#context;
    await this.#request.waitUntil(() => cluster.isWhole);
  }

  #reportCulprit(): void {
    const who = requesterOf(this.#request);
    this.#context.log.warn({ ...who, ended: this.#ended }, 'a request may have ended the node that ran it');
  }
}

type BrokenConnection = Pick<FailedAttempt & { readonly kind: 'broken' }, 'back' | 'isUnstarted'>;

/** Whether the app has not seen the request. */
const hasNotRun = (result: FailedAttempt): boolean =>
  result.kind === 'broken' ? result.isUnstarted === true : ['unsent', 'refused', 'ended'].includes(result.kind);

/** The end of its connection does not show whether the worker has read a large request. Half of one read is left for the head. */
const isLarge = ({ body }: ProxyRequest): boolean => body.kind === 'long' || body.bytes.length > singleReadBytesMax / 2;

/** Why a node has responded with 502 in place of the app. `isRetry`: an earlier attempt may have run. */
function explainVerdict(outcome: 'executed' | 'unknown', isRetry: boolean): string {
  if (outcome === 'executed') return 'the request has already run, and its response is not stored';
  return isRetry
    ? 'it cannot rule out that the request has already run'
    : 'the change of the session was not confirmed, or the same Idempotency-Key may already have run';
}
