import type { AffinityResolver } from '@limpet/core';
import type { ResponseHead } from '../http/response-head.ts';
import type { PoolUpstream } from '../pools/pool-upstream.ts';
import type { Pools } from '../pools/pools.ts';
import type { UpstreamAddress } from '../pools/upstream-address.ts';
import { affinityResponseOf, choiceInputsNow } from '../state/affinity-request.ts';
import type { UpgradeTarget, UpstreamTarget } from '../upstream/upstream-target.ts';

/** An external upstream. It gets no internal headers, and `Limpet-*` headers in its responses are ignored and removed. */
export class ExternalTarget implements UpstreamTarget {
  readonly #upstream: PoolUpstream;
  readonly #address: UpstreamAddress;
  readonly #resolver: AffinityResolver;
  readonly #pools: Pick<Pools, 'tellPins'>;
  readonly connections: UpstreamTarget['connections'];
  readonly lines = '';
  readonly attempts = null;
  readonly admits = false;

  constructor(
    upstream: PoolUpstream,
    address: UpstreamAddress,
    connections: UpstreamTarget['connections'],
    resolver: AffinityResolver,
    pools: Pick<Pools, 'tellPins'>,
  ) {
    this.#upstream = upstream;
    this.#address = address;
    this.#resolver = resolver;
    this.#pools = pools;
    this.connections = connections;
  }

  get place(): UpstreamAddress {
    return this.#address;
  }

  get upgradeTarget(): UpgradeTarget {
    return this.#address.upgradeTarget;
  }

  read(head: ResponseHead): ResponseHead {
    head.verdict = undefined;
    if (!head.isFinal || head.fault !== null) return head;
    this.#upstream.seen.answered(head.status, this.#resolver.user);
    const cookies = this.#resolver.answered(affinityResponseOf(head), choiceInputsNow());
    // Before the client has the response: its next request may reach another balancer.
    this.#pools.tellPins();
    head.addCookies(cookies);
    return head;
  }

  explain({ fault }: ResponseHead): string | null {
    return fault;
  }

  openTunnel(): () => void {
    this.#address.tunnels += 1;
    return () => {
      this.#address.tunnels -= 1;
    };
  }
}
