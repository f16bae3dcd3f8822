import { assert } from '../base/unreachable.ts';
import { noUpstream, type PinTable } from '../upstreams/pin-table.ts';
import { type AffinityKey, affinityDigest, movedIdleMs } from './affinity-keys.ts';
import type {
  AffinityMiss,
  AffinityRequest,
  AffinityResponse,
  ChoiceInputs,
  EndpointRef,
  UpstreamCandidate,
  UpstreamChoice,
} from './affinity-request.ts';
import { addressByHash, type TriedAddresses, untried } from './choose-address.ts';
import { chooseByHash } from './choose-by-hash.ts';
import { openOf } from './choose-by-load.ts';
import { chooseForNewClient, type NewClientChoice, type SignedIn } from './choose-for-new-client.ts';
import { type DetectedId, isSessionName, likelyIdsFromResponse } from './detected-ids.ts';
import { connectionAffinityKey, connectionOf, openedConnection } from './engine-io.ts';
import type { PoolPins } from './pool-pins.ts';
import { routeOf } from './request-ids.ts';
import { type ChosenEndpoint, resolveAffinityKey } from './resolve-key.ts';
import { cookiesSet, sessionIdsFromResponse } from './response-ids.ts';

/**
 * Whoever sends a request, and where he belongs. One for each request, however often that has to be sent: `choose` before every
 * attempt, `answered` when an upstream's final answer has come.
 */
export class AffinityResolver {
  readonly #pool: PoolPins;
  readonly #visit: AffinityRequest;
  readonly #affinityKeys: readonly AffinityKey[];
  /** Of the link that he has followed; null: he is where he belongs. */
  readonly #link: AffinityKey | null;
  /** He shows nothing that tells him from others, and may have sent more requests at once. */
  readonly #clientGroup: string | null;
  /** He shows that he belongs to another upstream than the one he is sent to. */
  #isStray = false;
  /** He was sent elsewhere for a while only. */
  #isGuest = false;
  /** What he shows, and does not lead to where he was sent last. */
  #lost: readonly AffinityKey[] = [];
  /** Where he belongs as far as is known now: what answers give him leads there. `isSole`: that upstream has no other address. */
  #home: (EndpointRef & { readonly isSole: boolean }) | null = null;
  /** Where a link has taken him; null: he was sent home. */
  #away: ChosenEndpoint | null = null;
  /** The session id in the last answer, if one was detected. */
  given: DetectedId | null = null;

  constructor(pool: PoolPins, visit: AffinityRequest, nowMs: number) {
    this.#pool = pool;
    this.#visit = visit;
    // Loops, here and in `answered`: V8 does not optimize flatMap, and every request passes here.
    const own: AffinityKey[] = [];
    for (const find of pool.finders) for (const found of find(visit, nowMs)) own.push(found);
    const connection = connectionOf(visit.target);
    const affinityKey = connection === null ? null : connectionAffinityKey(pool.rankKey, pool.plan.name, connection);
    this.#affinityKeys =
      affinityKey === null || pool.table.find(affinityKey.key, nowMs) === null ? own : [affinityKey, ...own];
    this.#link = pool.link.find(visit, nowMs)[0] ?? null;
    const isUnknown = pool.finders.length > 0 && this.#affinityKeys.length === 0;
    this.#clientGroup = isUnknown ? pool.clientGroup.nameOf(visit) : null;
  }

  /**
   * 32 bits that stand for him as long as he stays at an upstream; null: he shows nothing yet, or only what he has from another one, and
   * would be counted twice.
   */
  get user(): number | null {
    const [first] = this.#affinityKeys;
    const known = this.#affinityKeys.find(({ by }) => by !== 'connection') ?? first;
    const affinityKey = this.#away === null ? known : this.#link;
    const isStray = this.#away === null ? this.#isStray : this.#away.by === 'moved';
    return affinityKey === undefined || affinityKey === null || isStray
      ? null
      : Number.parseInt(affinityKey.key.slice(0, 8), 16);
  }

  /**
   * The upstream and address for the next attempt. `tried`: addresses that this request was sent to in vain. One whose kept connection
   * broke before anything came back is not among them yet: it may have closed that for being idle, and deserves a fresh one. `signedIn`:
   * addresses where the client has signed in its connection; null: none.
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
    const { to, broken } = this.#travel(this.#link, home, candidates, tried, moment.nowMs);
    this.#away = to;
    if (to === null) return { ...home, broken: home.broken ?? broken };
    return { kind: 'upstream', name: to.name, address: to.address, by: 'link', broken, strayedFrom: null };
  }

  /** The request was sent there for another reason than stickiness; only ids in its answer are learned. */
  served(name: string, address: number): void {
    this.#home = { name, address, isSole: true };
    this.#isGuest = true;
  }

  #chooseHome(
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
    moment: ChoiceInputs,
    signedIn: SignedIn | null,
  ): UpstreamChoice {
    const { plan, clientGroup, versions } = this.#pool;
    const visit = this.#visit;
    const { known, unknown, lost, broken } = this.#look(candidates, tried, moment.nowMs);
    this.#isStray = broken !== null;
    const [first] = lost;
    const placed =
      known !== null
        ? { name: known.name, address: known.address, by: known.by, version: versions.of(known.name) }
        : first !== undefined && broken !== null
          ? this.#move(first, broken.from, candidates, tried)
          : chooseForNewClient(
              this.#pool,
              { visit, clientGroup: this.#clientGroup, signedIn },
              candidates,
              tried,
              moment,
            );
    this.#home = null;
    if (placed === null) return { kind: 'none', broken };
    const { name, address, by, version } = placed;
    // A long-polling connection stays at its upstream when its user has been moved since it was opened.
    const isBack = broken !== null && broken.why !== 'gone' && broken.why !== 'restarted';
    this.#isGuest = by === 'connection' || (plan.failback && isBack);
    this.#lost = lost;
    const endpoint = { name, address: address.tag };
    // At once: he may have sent more requests.
    this.#pin(unknown, endpoint, moment.nowMs);
    if (this.#clientGroup !== null && by === 'load') clientGroup.lead(this.#clientGroup, endpoint, moment.nowMs);
    const isSole = candidates.find((candidate) => candidate.name === name)?.addresses.length === 1;
    this.#home = { name, address: address.tag, isSole };
    return { kind: 'upstream', name, address, by, broken, strayedFrom: versions.of(name) === version ? null : version };
  }

  /**
   * Where the link has taken him, or another upstream of that version when it has to be. Null: he goes home, and his visit is over. What
   * he belongs to is the same all the time.
   */
  #travel(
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
   * The Set-Cookie lines to add to the answer from where he was sent last, which is on its way to him. What it gives out is
   * remembered. `isBare`: without a cookie of ours that names the upstream.
   */
  answered(response: AffinityResponse, moment: ChoiceInputs, isBare = false): readonly string[] {
    const { clientGroup, inserted, link } = this.#pool;
    const [home, away] = [this.#home, this.#away];
    assert(home !== null || away !== null, 'an answer comes to a request that was sent somewhere');
    if (this.#clientGroup !== null) clientGroup.end(this.#clientGroup, this.#visit, moment.nowMs);
    const visit = away && { name: away.name, address: away.address.tag };
    const ofLink = visit === null ? this.#link && link.end(this.#visit) : link.renew(this.#visit, visit, moment);
    const linkLines = ofLink === null || isForAll(response) ? [] : [ofLink];
    if (home === null) return linkLines;
    this.#learn(response, home, moment.nowMs);
    // Nobody has answered him there: he still belongs where he was.
    if (this.#isGuest || (away !== null && this.#isStray)) return linkLines;
    this.#pin(this.#lost, home, moment.nowMs);
    if (isForAll(response)) return [];
    if (isBare || this.#isDetected) return linkLines;
    const lines: string[] = [];
    for (const cookie of inserted) {
      const line = cookie.renew(this.#visit, home, moment);
      if (line !== null) lines.push(line);
    }
    return lines.length === 0 ? linkLines : [...lines, ...linkLines];
  }

  /** A detected id names the user's upstream, and the request has no cookie of ours, which would decide instead. */
  get #isDetected(): boolean {
    const isShown = (by: AffinityKey['by']): boolean => this.#affinityKeys.some((affinityKey) => affinityKey.by === by);
    // The user's next request may reach another balancer before that has been told of a new id.
    const isFreshKnown = this.given !== null && this.#pool.balancers === 1 && isSessionName(this.given.name);
    const isKnown = this.given === null ? isShown('detect') : isFreshKnown;
    return isKnown && !isShown('insert');
  }

  /** The beginning of the answer's body, when it may open a connection by long polling. */
  opened(body: string, nowMs: number): void {
    const id = openedConnection(body);
    const endpoint = this.#away === null ? this.#home : { name: this.#away.name, address: this.#away.address.tag };
    if (id === null || endpoint === null) return;
    const { plan, rankKey } = this.#pool;
    this.#pin([connectionAffinityKey(rankKey, plan.name, id)], endpoint, nowMs);
  }

  /** Has these clues lead there from now on. */
  #pin(affinityKeys: readonly AffinityKey[], { name, address }: EndpointRef, nowMs: number): void {
    const { plan, table } = this.#pool;
    for (const { key, idleMs } of affinityKeys) {
      table.pin({ pool: plan.name, key, upstream: name, address, isLearned: false, idleMs }, nowMs);
    }
  }

  /** Remembers ids that do not lead there by themselves. */
  #learn(
    response: AffinityResponse,
    { name, address, isSole }: EndpointRef & { readonly isSole: boolean },
    nowMs: number,
  ): void {
    const { plan, table, rankKey } = this.#pool;
    const pin = { pool: plan.name, upstream: name, address, isLearned: true };
    this.given = null;
    for (const method of plan.stickiness) {
      if (method.kind === 'detect') this.#detect(response, pin, method.idleMs, nowMs);
      if (method.kind !== 'learn' && method.kind !== 'route') continue;
      const idleMs = method.kind === 'learn' ? method.idleMs : movedIdleMs;
      for (const id of sessionIdsFromResponse(method, response, nowMs)) {
        const key = affinityDigest(rankKey, plan.name, method.kind, id);
        const isPlain = method.kind === 'route' && isSole && routeOf(id, method.separator) === name;
        // It may be an id that somebody had before, and was moved with.
        if (!isPlain || table.find(key, nowMs) !== null) table.pin({ ...pin, key, idleMs }, nowMs);
      }
    }
  }

  #detect(
    response: AffinityResponse,
    pin: Omit<Parameters<PinTable['pin']>[0], 'key' | 'idleMs'>,
    idleMs: number,
    nowMs: number,
  ): void {
    const { plan, table, rankKey } = this.#pool;
    for (const found of likelyIdsFromResponse(response, cookiesSet(response, nowMs))) {
      const key = affinityDigest(rankKey, plan.name, 'detect', found.id);
      const known = table.find(key, nowMs);
      // A session's id is given out once, and then only to the user who shows it.
      const isCommon = known !== null && !this.#affinityKeys.some((affinityKey) => affinityKey.key === key);
      table.pin({ ...pin, key, idleMs, ...(isCommon && { upstream: noUpstream }) }, nowMs);
      if (!isCommon) this.given = found;
    }
  }

  /** Follows the clues until one leads somewhere. */
  #look(candidates: readonly UpstreamCandidate[], tried: TriedAddresses, nowMs: number): ResolvedKeys {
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
      // Whatever else has the same name: it may share the sessions, and others do not.
      if (lead.to !== null) return { known: lead.to, unknown, lost, broken };
    }
    return { known: null, unknown, lost, broken };
  }

  /** To another upstream than the one that `affinityKey` leads to, of the same version while one of it can take him. */
  #move(
    affinityKey: AffinityKey,
    from: string,
    candidates: readonly UpstreamCandidate[],
    tried: TriedAddresses,
  ): NewClientChoice | null {
    const { versions, rankKey } = this.#pool;
    const version = versions.of(from);
    const candidate = chooseByHash(versions.takers(version, openOf(candidates, tried)), affinityKey.key, rankKey);
    const address = candidate && addressByHash(untried(candidate, tried), affinityKey.key, rankKey);
    return candidate && address && { name: candidate.name, address, by: 'moved', version };
  }
}

interface ResolvedKeys {
  readonly known: ChosenEndpoint | null;
  /** They name nobody yet. */
  readonly unknown: readonly AffinityKey[];
  /** They name an upstream that does not take him, or an address that is gone. */
  readonly lost: readonly AffinityKey[];
  readonly broken: AffinityMiss | null;
}

/**
 * A cache may give this answer to everybody, and would give our cookie with it: it says so, or says for how long without keeping it to one
 * user. One that sets cookies of its own is no such answer.
 */
function isForAll({ header, setCookies }: AffinityResponse): boolean {
  const control = header('cache-control') ?? '';
  if (setCookies.length > 0 || control === '') return false;
  if (/\b(?:public|s-maxage)\b/i.test(control)) return true;
  return /\bmax-age="?0*[1-9]/i.test(control) && !/\b(?:private|no-store)\b/i.test(control);
}
