import type { Visitor } from '@limpet/core';
import type { AnswerHead } from '../answer-head.ts';
import type { FarSide, UpgradeTarget } from '../far-side.ts';
import type { PoolUpstream } from './pool-upstream.ts';
import type { Pools } from './pools.ts';
import type { UpstreamAddress } from './upstream-address.ts';
import { momentNow, visitAnswerOf } from './visit-of.ts';

/**
 * A program that Limpet did not start. It is told nothing but the request, and nothing that it says to a balancer is believed:
 * its `Limpet-*` fields are left out like those of clients, and mean nothing.
 */
export class ProgramSide implements FarSide {
  readonly #upstream: PoolUpstream;
  readonly #address: UpstreamAddress;
  readonly #visitor: Visitor;
  readonly #pools: Pick<Pools, 'tellPins'>;
  readonly connections: FarSide['connections'];
  readonly lines = '';
  readonly attempts = null;
  readonly admits = false;

  constructor(
    upstream: PoolUpstream,
    address: UpstreamAddress,
    connections: FarSide['connections'],
    visitor: Visitor,
    pools: Pick<Pools, 'tellPins'>,
  ) {
    this.#upstream = upstream;
    this.#address = address;
    this.#visitor = visitor;
    this.#pools = pools;
    this.connections = connections;
  }

  get place(): UpstreamAddress {
    return this.#address;
  }

  get upgradeTarget(): UpgradeTarget {
    return this.#address.upgradeTarget;
  }

  read(head: AnswerHead): AnswerHead {
    head.verdict = undefined;
    if (!head.isFinal || head.fault !== null) return head;
    this.#upstream.seen.answered(head.status, this.#visitor.user);
    const cookies = this.#visitor.answered(visitAnswerOf(head), momentNow());
    // Before the client has the response: its next request may reach another balancer.
    this.#pools.tellPins();
    head.addCookies(cookies);
    return head;
  }

  explain({ fault }: AnswerHead): string | null {
    return fault;
  }

  openTunnel(): () => void {
    this.#address.tunnels += 1;
    return () => {
      this.#address.tunnels -= 1;
    };
  }
}
