import { assert, explainConnectFailure, type UpstreamCandidate, type UpstreamChoice, unreachable } from '@limpet/core';
import { processPace } from '@limpet/system';
import { AffinityResolver } from '../affinity/affinity-resolver.ts';
import { openOf } from '../affinity/choose-upstream.ts';
import { openingBytes } from '../affinity/connection-ids.ts';
import type { BodyChunk } from '../connection/bytes.ts';
import { bufferOf } from '../connection/bytes.ts';
import { warnOfUntrustedLines } from '../http/command-head.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { isLocalExhaustion } from '../limits/concurrency.ts';
import { brokenPauseMs, unsentPauseMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';
import { hourly, warnRateLimited } from '../log/log.ts';
import type { PoolUpstream, UpstreamAddress } from '../pools/pool-upstream.ts';
import type { Pools } from '../pools/pools.ts';
import type { ServedPool } from '../pools/served-pool.ts';
import { decidePoolRetry, hungAfterTimeouts, type PoolAttemptEnd } from '../rules/pool-retry.ts';
import { decideCaching } from '../rules/version-caching.ts';
import { choiceInputsNow, ResponseForAffinity } from '../state/affinity-request.ts';
import { authenticatedUpstreams } from '../upstream/upstream-connections.ts';
import { Attempt } from './attempt.ts';
import type { ForwardStep, ProxyRequest, Router } from './request.ts';
import type { FailedAttempt } from './results.ts';
import { type FinalResult, failureResult, refusedResult } from './results.ts';

interface PoolEndpoint {
  readonly upstream: PoolUpstream;
  readonly address: UpstreamAddress;
}

/** The part of a balancer that routing to a pool needs. */
interface PoolContext {
  readonly pools: Pools;
  readonly log: Logger;
}

const noAddresses: ReadonlySet<UpstreamAddress> = new Set();

const outsideMapping: FinalResult = {
  kind: 'page',
  code: 'LIMPET_BAD_REQUEST',
  outcome: 'not-executed',
  detail: { what: 'the path has a .. segment' },
};

/** Chooses among the external upstreams of a pool for one request, and decides on retries. */
export class PoolRouter implements Router {
  readonly dropsLeftReads = true;
  chosen = '';
  readonly #context: PoolContext;
  readonly #pool: ServedPool;
  readonly #request: ProxyRequest;
  readonly #resolver: AffinityResolver;
  /** Of the present attempt. */
  #endpoint: PoolEndpoint | null = null;
  /** The user's session may be at that endpoint. */
  #isPinned = false;
  #sentMs = 0;
  /** Addresses at which an attempt has failed. */
  #tried = noAddresses;
  /** Addresses where its connection broke before anything came back. */
  #doubted = noAddresses;
  /** Connections that could not be made. */
  #unsent = 0;
  /** Retries that went to a process that was dying. One at most is not counted as a run. */
  #unread = 0;

  constructor(context: PoolContext, pool: ServedPool, request: ProxyRequest) {
    this.#context = context;
    this.#pool = pool;
    this.#request = request;
    this.#resolver = new AffinityResolver(pool.pins, request.affinityRequest, Date.now());
  }

  admit(): ForwardStep {
    if (this.#request.head.hasUntrustedLines) warnOfUntrustedLines(this.#context.log);
    return this.#pool.rewrites.escapes(this.#request.head) ? outsideMapping : null;
  }

  choose(): ForwardStep {
    const choice = this.#chooseAmong(this.#pool.upstreams);
    if (choice.kind !== 'none') return this.#use(choice);
    if (!this.#pool.isFull) return this.#chooseIgnoringHealth();
    return this.#request
      .waitFor(this.#pool.untilRoom(this.#request.waitLeftMs))
      .then((hasRoom) => (hasRoom ? this.choose() : this.#chooseIgnoringHealth()));
  }

  send(): void {
    const { address } = this.#chosenEndpoint;
    const { rewrites, timeoutMs } = this.#pool;
    const { head } = this.#request;
    this.#sentMs = performance.now();
    const attempt = new Attempt(this.#request, address);
    attempt.send(rewrites.request(head, address), rewrites.portLine(head), timeoutMs, this.#doubted.has(address));
  }

  get #chosenEndpoint(): PoolEndpoint {
    assert(this.#endpoint !== null, 'an upstream stays chosen until its attempt is concluded');
    return this.#endpoint;
  }

  /** An external upstream gets no internal headers, and `Limpet-*` headers in its responses are removed, except `Limpet-Outcome`. */
  readHead(head: ResponseHead): void {
    head.verdict = undefined;
    if (!head.isFinal || head.fault !== null) return;
    const { upstream, address } = this.#chosenEndpoint;
    upstream.stats.countResponse(head.status, this.#resolver.user);
    address.timeoutsInRow = 0;
    if (head.isRepaired) this.#warnOfRepair();
    head.forwardOutcome(this.#request.attempts.prior !== null);
    // First, because a configured Cache-Control decides whether the affinity cookie may be added.
    this.#pool.rewrites.response(head, this.#request.head, address);
    const { versions } = this.#pool.pins;
    const caching = decideCaching({
      isSplit: versions.isSplit,
      isMain: versions.usual === null || versions.of(upstream.name) === versions.usual,
      isShown: this.#isPinned,
      dependsOnPage: false,
    });
    if (caching !== 'any') head.makePrivate(caching === 'none');
    const cookies = this.#resolver.onResponse(new ResponseForAffinity(head), choiceInputsNow());
    // Before the client has the response: its next request may reach another balancer.
    this.#context.pools.sendNewPins();
    head.addCookies(cookies);
  }

  readBody(chunk: BodyChunk): void {
    if (!this.#resolver.isOpening) return;
    this.#resolver.readBody(bufferOf(chunk).toString('latin1', 0, openingBytes), Date.now());
    this.#context.pools.sendNewPins();
  }

  /** nginx refuses such a response, and RFC 9112 §6.3 calls it a possible sign of response splitting. */
  #warnOfRepair(): void {
    const upstream = this.chosen;
    const text = 'an upstream sent Content-Length twice, or beside Transfer-Encoding: the response was repaired';
    warnRateLimited(this.#context.log, `repaired ${upstream}`, { upstream }, text, hourly);
  }

  served(): void {}

  release(): void {
    if (this.#endpoint === null) return;
    this.#endpoint.upstream.inFlight -= 1;
    this.#endpoint.address.inFlight -= 1;
    this.#endpoint = null;
    this.#pool.wakeNext();
  }

  close(): void {}

  #chooseAmong(candidates: readonly UpstreamCandidate[]): UpstreamChoice {
    const signedIn = authenticatedUpstreams(this.#request);
    return this.#resolver.choose(candidates, this.#tried, choiceInputsNow(), signedIn);
  }

  /** The last resort: health checks may be wrong, and an upstream that has just started is not known to be up yet. */
  #chooseIgnoringHealth(): ForwardStep {
    return this.#use(this.#chooseAmong(this.#pool.upstreams.map(({ asUp }) => asUp)));
  }

  #use(choice: UpstreamChoice): ForwardStep {
    this.#logMiss(choice);
    const endpoint = choice.kind === 'none' ? null : this.#find(choice);
    if (endpoint === null) return this.#request.giveUp(this.#pool.isFull ? 'LIMPET_OVERLOADED' : 'LIMPET_NO_NODE');
    processPace.markActive();
    endpoint.upstream.inFlight += 1;
    endpoint.address.inFlight += 1;
    this.#endpoint = endpoint;
    this.#isPinned = choice.kind === 'upstream' && choice.by !== 'load' && choice.by !== 'group';
    this.chosen = endpoint.upstream.fullName;
    return this.#doubted.has(endpoint.address) ? this.#request.pause(brokenPauseMs).then(() => null) : null;
  }

  #find({ name, address: chosen }: UpstreamChoice & { readonly kind: 'upstream' }): PoolEndpoint | null {
    for (const upstream of this.#pool.upstreams) {
      if (upstream.name !== name) continue;
      for (const address of upstream.addresses) if (address === chosen) return { upstream, address };
    }
    return null;
  }

  /** Logs an affinity miss, or that the user is sent to another version than the assigned one. */
  #logMiss(choice: UpstreamChoice): void {
    const { broken } = choice;
    const { name: pool, upstreams } = this.#pool;
    const to = choice.kind === 'upstream' ? choice.name : null;
    if (broken !== null) {
      this.#context.pools.misses.logPoolMiss(pool, broken, to, performance.now());
      upstreams.find(({ name }) => name === broken.from)?.stats.countMiss();
    }
    if (choice.kind === 'none' || choice.strayedFrom === null) return;
    this.#context.pools.misses.logVersionMiss(pool, choice.strayedFrom, choice.name, performance.now());
  }

  failed(result: FailedAttempt): ForwardStep {
    const endpoint = this.#chosenEndpoint;
    const { address, upstream } = endpoint;
    switch (result.kind) {
      case 'unsent':
        this.#request.chargeWait(performance.now() - this.#sentMs);
        // undici rejected the request. If that counted against the upstream, a client could get healthy upstreams ejected.
        if (result.why === 'UND_ERR_INVALID_ARG') return this.#request.giveUp('LIMPET_NOT_EXECUTED');
        if (isLocalExhaustion(result.why)) return this.#request.giveUp('LIMPET_OVERLOADED');
        this.#unsent += 1;
        this.#tried = new Set(this.#tried).add(address);
        this.#record('refused', explainConnectFailure(result.why ?? '') ?? `cannot connect (${result.why})`);
        return this.#retryOrEnd({ kind: 'unsent' }, result.why);
      case 'broken':
        this.#record('broken', explainBreak(result));
        return this.#afterBreak(result, endpoint);
      case 'late':
        address.timeoutsInRow += 1;
        this.#tried = new Set(this.#tried).add(address);
        this.#record('late', this.#explainTimeout());
        return this.#retryOrEnd({ kind: 'late', mayMove: this.#mayLeave(endpoint, this.#tried) });
      case 'malformed':
        // `ProxyRequest` has logged it.
        upstream.stats.countFailure('broken', `invalid response: ${result.why}`);
        this.#context.pools.reportSoon();
        return this.#retryOrEnd({ kind: 'malformed' }, result.why);
      case 'refused':
      case 'ended':
      case 'missing':
      case 'verdict':
        throw new Error('broken invariant: an external upstream gives no verdict');
      default:
        return unreachable(result);
    }
  }

  async #afterBreak(
    end: PoolAttemptEnd & { readonly kind: 'broken' },
    endpoint: PoolEndpoint,
  ): Promise<FinalResult | null> {
    const { address } = endpoint;
    const isRepeated = this.#doubted.has(address);
    if (end.back === 'nothing' && !isRepeated) {
      // The upstream may only have closed an idle connection. Its user stays, and the retry there uses a new one.
      this.#doubted = new Set(this.#doubted).add(address);
      if (!this.#mayLeave(endpoint, new Set(this.#tried).add(address))) return this.#retryOrEnd(end);
    }
    this.#tried = new Set(this.#tried).add(address);
    // The kernel accepts connections for a killed process until it has closed its port, and then resets them. Nobody has read that retry.
    if (end.back === 'nothing' && isRepeated && this.#unread === 0 && (await address.isPortClosed())) this.#unread = 1;
    return this.#retryOrEnd(end);
  }

  /** Counts and logs a failure of the present attempt. */
  #record(how: 'refused' | 'broken' | 'late', why: string): void {
    const { log, pools } = this.#context;
    this.#endpoint?.upstream.stats.countFailure(how, why);
    if (how !== 'refused') this.#request.attempts.explain(why);
    pools.reportSoon();
    const about = { request: this.#request.id, upstream: this.chosen, why };
    warnRateLimited(log, `upstream ${this.chosen} ${how}`, about, 'a request to an upstream failed');
  }

  #explainTimeout(): string {
    const { upgrade, settings } = this.#request;
    if (upgrade !== null) return 'the WebSocket handshake timed out';
    const ms = this.#pool.timeoutMs ?? settings.clientLimits.answerTimeMs;
    return `no response within ${ms / 1_000} s (--upstream-timeout)`;
  }

  /** Whether a request may go elsewhere. One slow page or closed connection must not separate a user from their session. */
  #mayLeave({ upstream, address }: PoolEndpoint, tried: ReadonlySet<UpstreamAddress>): boolean {
    const isDown = upstream.health === 'down' || !upstream.addresses.includes(address);
    if (this.#isPinned && !isDown && address.timeoutsInRow < hungAfterTimeouts) return false;
    return openOf(this.#pool.upstreams, tried).length > 0;
  }

  /** Carries out the decision of `decidePoolRetry`. `why`: for the log. */
  async #retryOrEnd(end: PoolAttemptEnd, why?: string): Promise<FinalResult | null> {
    const next = decidePoolRetry({
      method: this.#request.head.method,
      hasWholeBody: this.#request.hasWholeBody,
      end,
      runs: this.#request.attempts.runs - this.#unread,
      unsent: this.#unsent,
      addresses: this.#pool.addresses,
      prior: this.#request.attempts.prior,
    });
    const { id: request, attempts } = this.#request;
    const { node } = attempts;
    this.#context.log.debug({ request, node, end: end.kind, why, next: next.kind }, 'an attempt got no response');
    if (next.kind === 'cut') return next;
    if (next.kind === 'respond') return end.kind === 'malformed' ? refusedResult(next) : failureResult(next);
    attempts.planRetry(next.prior);
    if (next.prior !== null) attempts.markUnfinished();
    if (next.pause) {
      this.#tried = noAddresses;
      // If all upstreams are known to be down, each is tried only once.
      if (this.#request.waitLeftMs === 0 || this.#pool.isDown) return this.#request.giveUp('LIMPET_NO_NODE');
      await this.#request.pause(unsentPauseMs);
    }
    return null;
  }
}

function explainBreak({ back, why }: FailedAttempt & { readonly kind: 'broken' }): string {
  if (why !== undefined) return `invalid response: ${why}`;
  return `connection closed ${back === 'nothing' ? 'before' : 'during'} the response`;
}
