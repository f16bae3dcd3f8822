import type {
  AffinityMiss,
  AffinityRequest,
  AffinityResponse,
  ChoiceInputs,
  EndpointRef,
  UpstreamCandidate,
  UpstreamChoice,
} from '@limpet/core';
import {
  assert,
  type DetectedId,
  idsInQuery,
  idsInTarget,
  invitesSharedCaches,
  isSessionName,
  likelyIdsFromRequest,
  likelyIdsFromResponse,
  noUpstream,
  type PinTable,
} from '@limpet/core';
import { type AffinityKey, affinityDigest, hashOf, movedIdleMs } from './affinity-keys.ts';
import { chooseForNewClient, type NewClientChoice, type SignedIn } from './choose-for-new-client.ts';
import {
  addressByHash,
  avoidingBackups,
  avoidingEjected,
  chooseByHash,
  openOf,
  type TriedAddresses,
  untried,
} from './choose-upstream.ts';
import {
  type ConnectionId,
  connectionAffinityKey,
  connectionInHeaders,
  connectionOf,
  openedConnection,
  openingBytes,
  opensConnection,
} from './connection-ids.ts';
import { isBrowser } from './new-client-groups.ts';
import type { PoolPins } from './pool-pins.ts';
import { type ChosenEndpoint, candidateNamed, resolveAffinityKey } from './resolve-key.ts';
import { cookiesSet, routeOf, type SetCookie, sessionIdsFromResponse } from './session-ids.ts';

/**
 * Finds the upstream for one request, across all its attempts. Call `choose` before every attempt, and `onResponse` when the final response
 * arrives.
 */
export class AffinityResolver {
  readonly #pool: PoolPins;
  readonly #request: AffinityRequest;
  readonly #affinityKeys: readonly AffinityKey[];
  /** The key in the pin link cookie; null if the user has followed no link. */
  readonly #link: AffinityKey | null;
  /** Set if the request has no affinity key: a new client may have sent several requests at once. */
  readonly #clientGroup: string | null;
  /** The request's keys point to another upstream than the one it is sent to. */
  #isStray = false;
  /** The request goes elsewhere only temporarily, so the user's pins must not change. */
  #isTemporary = false;
  /** The request's keys that do not point to the endpoint of the last attempt. */
  #lost: readonly AffinityKey[] = [];
  /** The endpoint to which ids and cookies in the response are pinned. `isSole`: its upstream has only this address. */
  #home: (EndpointRef & { readonly isSole: boolean }) | null = null;
  /** The endpoint chosen by a pin link; null if the request went to `#home`. */
  #away: ChosenEndpoint | null = null;
  /** The start of the response body while it may yet contain the id of a new connection; otherwise null. */
  #opening: string | null = null;
  /** The last response begins a session. */
  beginsSession = false;
  /** The session id detected in the last response. */
  given: DetectedId | null = null;

  /** `groupsPrograms`: the parallel first requests of a program stay together, as a browser's always do. */
  constructor(pool: PoolPins, request: AffinityRequest, nowMs: number, groupsPrograms = true) {
    this.#pool = pool;
    this.#request = request;
    // Loops, here and in `onResponse`: V8 does not optimize flatMap, and every request passes here.
    const own: AffinityKey[] = [];
    for (const find of pool.finders) for (const found of find(request, nowMs)) own.push(found);
    const connection = connectionOf(request);
    const affinityKey = connection === null ? null : connectionAffinityKey(pool.rankKey, pool.plan.name, connection);
    // A client of SockJS makes up the id, so its first request pins it.
    const isOfConnection =
      affinityKey !== null && (connection?.protocol === 'sockjs' || pool.table.find(affinityKey.key, nowMs) !== null);
    this.#affinityKeys = isOfConnection ? [affinityKey, ...own] : own;
    this.#link = pool.link.find(request, nowMs)[0] ?? null;
    const isUnknown = pool.finders.length > 0 && this.#affinityKeys.length === 0;
    const isGrouped = isUnknown && (groupsPrograms || isBrowser(request));
    this.#clientGroup = isGrouped ? pool.clientGroup.nameOf(request) : null;
  }

  /**
   * A 32-bit hash for counting users, stable while the user stays at one upstream. Null if the request has no key, or only a key from
   * another upstream: the user would be counted twice.
   */
  get user(): number | null {
    const [first] = this.#affinityKeys;
    const known = this.#affinityKeys.find(isOfUser) ?? first;
    const affinityKey = this.#away === null ? known : this.#link;
    const isStray = this.#away === null ? this.#isStray : this.#away.by === 'moved';
    return affinityKey === undefined || affinityKey === null || isStray ? null : hashOf(affinityKey.key);
  }

  /**
   * Chooses the upstream and address for the next attempt.
   * `tried`: addresses where this request has failed. A keep-alive connection that broke before any response does not count yet, because
   * the upstream may have closed it as idle.
   * `signedIn`: addresses where the client has authenticated its connection, or null.
   */
  choose(
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
    moment: ChoiceInputs,
    signedIn: SignedIn | null = null,
  ): UpstreamChoice {
    const home = this.#chooseHome(candidates, tried, moment, signedIn);
    this.#away = null;
    if (this.#link === null) return home;
    const { to, broken } = this.#chooseByLink(this.#link, home, candidates, tried, moment.nowMs);
    this.#away = to;
    if (to === null) return { ...home, broken: home.broken ?? broken };
    return { kind: 'upstream', name: to.name, address: to.address, by: 'link', broken, strayedFrom: null };
  }

  /** Records an endpoint that was not chosen by affinity. Ids in its response are learned, and nothing else is pinned. */
  served(name: string, address: number): void {
    this.#home = { name, address, isSole: true };
    this.#isTemporary = true;
  }

  #chooseHome(
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
    moment: ChoiceInputs,
    signedIn: SignedIn | null,
  ): UpstreamChoice {
    const { plan, clientGroup, versions } = this.#pool;
    const request = this.#request;
    const { known, unknown, lost, broken } = this.#resolveKeys(candidates, tried, moment.nowMs);
    this.#isStray = broken !== null;
    const [first] = lost;
    const placed =
      known !== null
        ? { name: known.name, address: known.address, by: known.by, version: versions.of(known.name) }
        : first !== undefined && broken !== null
          ? this.#move(first, broken.from, candidates, tried)
          : chooseForNewClient(
              this.#pool,
              { request, clientGroup: this.#clientGroup, signedIn },
              candidates,
              tried,
              moment,
            );
    this.#home = null;
    if (placed === null) return { kind: 'none', broken };
    const { name, address, by, version } = placed;
    // A connection stays at its upstream when its user has been moved since it was opened.
    const isBack = broken !== null && broken.why !== 'gone' && broken.why !== 'restarted';
    this.#isTemporary = by === 'connection' || (plan.failback && isBack);
    this.#lost = lost;
    const endpoint = { name, address: address.tag };
    // Pin before the response arrives, because the client may have sent more requests.
    this.#pin(unknown, endpoint, moment.nowMs);
    if (this.#clientGroup !== null && by === 'load') clientGroup.lead(this.#clientGroup, endpoint, moment.nowMs);
    const isSole = candidateNamed(candidates, name)?.addresses.length === 1;
    this.#home = { name, address: address.tag, isSole };
    return { kind: 'upstream', name, address, by, broken, strayedFrom: versions.of(name) === version ? null : version };
  }

  /**
   * Chooses the pin link's upstream or, if that is unavailable, another of the same version. If `to` is null, the link ends and the user
   * returns to the usual upstream, which a link never changes.
   */
  #chooseByLink(
    link: AffinityKey,
    home: UpstreamChoice,
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
    nowMs: number,
  ): { readonly to: ChosenEndpoint | null; readonly broken: AffinityMiss | null } {
    const lead = resolveAffinityKey(link, candidates, tried, this.#pool, nowMs);
    if (lead.kind === 'unknown') return { to: null, broken: null };
    if (lead.kind === 'home' || lead.to !== null) return { to: lead.to, broken: null };
    const { versions } = this.#pool;
    const { broken } = lead;
    const moved = broken && this.#move(link, broken.from, candidates, tried);
    const isThere = moved !== null && versions.of(moved.name) === moved.version;
    const isHome = home.kind === 'upstream' && versions.of(home.name) === moved?.version;
    return { to: isThere && !isHome ? moved : null, broken };
  }

  /**
   * Learns the session ids in the last attempt's response, and returns the Set-Cookie lines to add to it. `isBare`: omit Limpet's affinity
   * cookie.
   */
  onResponse(response: AffinityResponse, moment: ChoiceInputs, isBare = false): readonly string[] {
    const { clientGroup, inserted, link, sessionCookies } = this.#pool;
    const [home, away] = [this.#home, this.#away];
    assert(home !== null || away !== null, 'an answer comes to a request that was sent somewhere');
    if (this.#clientGroup !== null) clientGroup.end(this.#clientGroup, this.#request, moment.nowMs);
    const linked = away && { name: away.name, address: away.address.tag };
    const ofLink = linked === null ? this.#link && link.end(this.#request) : link.renew(this.#request, linked, moment);
    const linkLines = ofLink === null || mayWait(response, moment.nowMs) ? [] : [ofLink];
    this.#opening = opensConnection(this.#request, response) ? '' : null;
    const issued = connectionInHeaders(response);
    // A server may repeat an id that it does not know, in its 404.
    if (issued !== null && issued.id !== connectionInHeaders(this.#request)?.id)
      this.#pinConnection(issued, moment.nowMs);
    if (home === null) return linkLines;
    const cookies = cookiesSet(response, moment.nowMs);
    const ofSession = cookies.length === 0 ? cookies : sessionCookies.among(cookies);
    this.beginsSession = ofSession.length > 0;
    // The user may have a session elsewhere, which only a new session replaces (cross-site.ts).
    const mayBeAway = (!isBare || cookies.length > 0) && this.#mayBeAway(cookies, moment.nowMs);
    this.#learn(response, mayBeAway ? ofSession : cookies, home, moment.nowMs);
    // The move is temporary, or the new upstream has not served the user yet: keep the old pins.
    if (this.#isTemporary || (away !== null && this.#isStray)) return linkLines;
    this.#pin(this.#lost, home, moment.nowMs);
    if (isBare || (mayBeAway ? !this.beginsSession : this.#isDetected())) return linkLines;
    const lines: string[] = [];
    for (const cookie of inserted) {
      const line = cookie.renew(this.#request, home, moment, cookies);
      if (line !== null) lines.push(line);
    }
    return lines.length === 0 || mayWait(response, moment.nowMs) ? linkLines : [...lines, ...linkLines];
  }

  /** Whether the browser may have left out an affinity cookie that leads to another upstream. */
  #mayBeAway(cookies: readonly SetCookie[], nowMs: number): boolean {
    for (const cookie of this.#pool.inserted)
      if (cookie.mayBeOmitted(this.#request, nowMs) && !cookie.isForFrameOnly(this.#request, cookies)) return true;
    return false;
  }

  /** Whether a detected id identifies the upstream. False if the request has Limpet's cookie, which takes precedence. */
  #isDetected(): boolean {
    // The user's next request may reach another balancer before that has been told of a new id.
    const isFreshKnown = this.given !== null && this.#pool.balancers === 1 && isSessionName(this.given.name);
    const isKnown = this.given === null ? this.#affinityKeys.some(isDetected) : isFreshKnown;
    return isKnown && !this.#affinityKeys.some(isInserted);
  }

  /** Whether `readBody` needs the next piece of the response body. */
  get isOpening(): boolean {
    return this.#opening !== null;
  }

  /** Pins the connection that the response opens, if any. Call with each piece of the body, before the client gets it. */
  readBody(piece: string, nowMs: number): void {
    if (this.#opening === null) return;
    const body = (this.#opening + piece).slice(0, openingBytes);
    const connection = openedConnection(body);
    this.#opening = connection === null && body.length < openingBytes ? body : null;
    if (connection !== null) this.#pinConnection(connection, nowMs);
  }

  #pinConnection(connection: ConnectionId, nowMs: number): void {
    const endpoint = this.#away === null ? this.#home : { name: this.#away.name, address: this.#away.address.tag };
    if (endpoint === null) return;
    const { plan, rankKey, table } = this.#pool;
    const { key, idleMs } = connectionAffinityKey(rankKey, plan.name, connection);
    // Polling connections are many and brief, so they must not evict learned session ids.
    const isLearned = connection.protocol === 'mcp';
    table.pin({ pool: plan.name, key, upstream: endpoint.name, address: endpoint.address, isLearned, idleMs }, nowMs);
  }

  #pin(affinityKeys: readonly AffinityKey[], { name, address }: EndpointRef, nowMs: number): void {
    const { plan, table } = this.#pool;
    for (const { key, idleMs } of affinityKeys) {
      table.pin({ pool: plan.name, key, upstream: name, address, isLearned: false, idleMs }, nowMs);
    }
  }

  /**
   * Pins the session ids in the response, unless they name the endpoint themselves. An id that it only repeats changes no pin: the request
   * may have come here by a guess, and upstreams also repeat ids that they have never issued.
   */
  #learn(
    response: AffinityResponse,
    cookies: readonly SetCookie[],
    { name, address, isSole }: EndpointRef & { readonly isSole: boolean },
    nowMs: number,
  ): void {
    const { plan, table, rankKey } = this.#pool;
    const pin = { pool: plan.name, upstream: name, address, isLearned: true };
    this.given = null;
    for (const method of plan.stickiness) {
      if (method.kind === 'detect') this.#detect(response, cookies, pin, method.idleMs, nowMs);
      if (method.kind !== 'learn' && method.kind !== 'route') continue;
      const idleMs = method.kind === 'learn' ? method.idleMs : movedIdleMs;
      for (const id of sessionIdsFromResponse(method, response, cookies)) {
        const key = affinityDigest(rankKey, plan.name, method.kind, id);
        const isRepeated = this.#affinityKeys.some((own) => own.key === key);
        const known = table.find(key, nowMs);
        if (isRepeated && known !== null) continue;
        const isPlain = method.kind === 'route' && isSole && routeOf(id, method.separator) === name;
        // An earlier failover may have left a pin for this id, which has to be overwritten.
        if (!isPlain || known !== null) table.pin({ ...pin, key, idleMs, isLearned: !isRepeated }, nowMs);
      }
    }
  }

  #detect(
    response: AffinityResponse,
    cookies: readonly SetCookie[],
    pin: Omit<Parameters<PinTable['pin']>[0], 'key' | 'idleMs'>,
    idleMs: number,
    nowMs: number,
  ): void {
    const { plan, table, rankKey } = this.#pool;
    const issued = likelyIdsFromResponse(response, cookies);
    const shown =
      issued.length === 0
        ? []
        : [...likelyIdsFromRequest(this.#request), ...idsInTarget(this.#request).map(({ id }) => id)];
    for (const found of issued) {
      const key = affinityDigest(rankKey, plan.name, 'detect', found.id);
      const known = table.find(key, nowMs);
      const isRepeated = shown.includes(found.id);
      // A session id is resent only to its own user. A known value sent to another client is therefore no session id.
      const isCommon = known !== null && (!isRepeated || known.upstream === noUpstream);
      if (known === null) table.pin({ ...pin, key, idleMs, isLearned: !isRepeated }, nowMs);
      else if (isCommon) table.pin({ ...pin, key, idleMs, upstream: noUpstream }, nowMs);
      if (!isCommon) this.given = found;
    }
    for (const { id } of idsInQuery(response.header('location'))) {
      const key = affinityDigest(rankKey, plan.name, 'detect', id);
      const isRepeated = idsInTarget(this.#request).some((own) => own.id === id);
      if (!isRepeated && table.find(key, nowMs) === null) table.pin({ ...pin, key, idleMs }, nowMs);
    }
  }

  /** Tries the keys in order until one resolves to an endpoint. */
  #resolveKeys(candidates: readonly UpstreamCandidate[], tried: TriedAddresses, nowMs: number): ResolvedKeys {
    const lost: AffinityKey[] = [];
    const unknown: AffinityKey[] = [];
    let broken: AffinityMiss | null = null;
    for (const affinityKey of this.#affinityKeys) {
      const lead = resolveAffinityKey(affinityKey, candidates, tried, this.#pool, nowMs);
      if (lead.kind === 'home') return { known: lead.to, unknown, lost, broken };
      if (lead.kind === 'unknown') {
        unknown.push(affinityKey);
        continue;
      }
      lost.push(affinityKey);
      broken ??= lead.broken;
      // Prefer another address of the same upstream: it may share the sessions, and other upstreams do not.
      if (lead.to !== null) return { known: lead.to, unknown, lost, broken };
    }
    return { known: null, unknown, lost, broken };
  }

  /** Chooses a failover upstream, of the same version if one is available. */
  #move(
    affinityKey: AffinityKey,
    from: string,
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
  ): NewClientChoice | null {
    const { versions, rankKey } = this.#pool;
    const version = versions.of(from);
    const eligible = avoidingBackups(avoidingEjected(versions.upstreamsOf(version, openOf(candidates, tried))));
    const candidate = chooseByHash(eligible, affinityKey.key, rankKey);
    const address = candidate && addressByHash(untried(candidate, tried), affinityKey.key, rankKey);
    return candidate && address && { name: candidate.name, address, by: 'moved', version };
  }
}

const isOfUser = ({ by }: AffinityKey): boolean => by !== 'connection';
const isDetected = ({ by, isInQuery }: AffinityKey): boolean => by === 'detect' && isInQuery !== true;
const isInserted = ({ by }: AffinityKey): boolean => by === 'insert';

interface ResolvedKeys {
  readonly known: ChosenEndpoint | null;
  /** Keys that point to no upstream yet. */
  readonly unknown: readonly AffinityKey[];
  /** Keys that point to an unavailable upstream or address. */
  readonly lost: readonly AffinityKey[];
  readonly broken: AffinityMiss | null;
}

/** Whether Limpet's cookie waits for a later response, so that caches may keep this one. With a cookie of the app a session may begin. */
const mayWait = (response: AffinityResponse, nowMs: number): boolean =>
  response.setCookies.length === 0 && invitesSharedCaches(response, nowMs);
