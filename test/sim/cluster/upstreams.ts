import type { NodeEndpoint } from '@limpet/balancer';
import { formatAddress, type Member, type View } from '@limpet/core';

/** Where an attempt goes, and who is told when it is removed. */
export interface SimUpstream extends NodeEndpoint {
  inFlightAtDeath: number | null;
  readonly whenRemoved: Set<() => void>;
}

/** What a balancer knows of its members, without connections: as `balancer/upstream/node-connections.ts` for real ones. */
export class SimUpstreams {
  readonly #upstreams = new Map<string, SimUpstream>();

  get(member: Member): SimUpstream {
    const address = formatAddress(member);
    const known = this.#upstreams.get(address);
    if (known !== undefined) return known;
    const made = { member, address, isFull: false, inFlight: 0, inFlightAtDeath: null, whenRemoved: new Set<never>() };
    this.#upstreams.set(address, made);
    return made;
  }

  readonly inFlight = (member: Member): number => this.#upstreams.get(formatAddress(member))?.inFlight ?? 0;

  /** How many requests a member had when its death became known is kept (P21). */
  keepOnly(view: View): void {
    for (const [address, upstream] of this.#upstreams) {
      const listed = view.members[upstream.member.id];
      if (listed !== undefined && formatAddress(listed) === address) continue;
      upstream.inFlightAtDeath = upstream.inFlight;
      this.#upstreams.delete(address);
      for (const told of upstream.whenRemoved) told();
    }
  }
}
