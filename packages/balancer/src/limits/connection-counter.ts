import { isIPv6 } from 'node:net';
import type { ClientLimits } from '@limpet/core';

/** What may be counted against a client: `key` null where its address stands for many. */
export type ConnectionAdmission =
  | { readonly kind: 'admitted'; readonly key: string | null }
  | { readonly kind: 'address-busy' }
  | { readonly kind: 'full' };

/** Counts the connections of clients: of all, and of each address. */
export class ConnectionCounter {
  #total = 0;
  readonly #byKey = new Map<string, number>();

  get total(): number {
    return this.#total;
  }

  /** Counts a new connection if there is room for it. */
  admit(
    address: string,
    { connections, addressConnections }: Pick<ClientLimits, 'connections' | 'addressConnections'>,
    isShared: (address: string) => boolean,
  ): ConnectionAdmission {
    if (this.#total >= connections) return { kind: 'full' };
    const key = isShared(address) ? null : connectionLimitKey(address);
    if (key !== null) {
      const count = this.#byKey.get(key) ?? 0;
      if (count >= addressConnections) return { kind: 'address-busy' };
      this.#byKey.set(key, count + 1);
    }
    this.#total += 1;
    return { kind: 'admitted', key };
  }

  /** A connection that was admitted has closed. */
  leave(key: string | null): void {
    this.#total -= 1;
    if (key === null) return;
    const count = this.#byKey.get(key) ?? 0;
    if (count > 1) this.#byKey.set(key, count - 1);
    else this.#byKey.delete(key);
  }
}

/** Whom an address is counted as: whoever has one IPv6 address has the 2^64 of its network. */
export function connectionLimitKey(address: string): string {
  // Node's first look for one takes some 10 ms, which the first client would wait for.
  if (!address.includes(':') || !isIPv6(address)) return address;
  const [plain = ''] = address.split('%');
  const [front = '', back] = plain.split('::');
  const head = front === '' ? [] : front.split(':');
  const tail = back === undefined || back === '' ? [] : back.split(':');
  // A dotted end stands for two groups, and never reaches the first four beside others.
  const groups = tail.length + (tail.at(-1)?.includes('.') ? 1 : 0);
  const zeros = back === undefined ? 0 : 8 - head.length - groups;
  const all = [...head, ...Array<string>(Math.max(0, zeros)).fill('0'), ...tail];
  const network = all.slice(0, 4).map((group) => Number.parseInt(group, 16).toString(16));
  return `${network.join(':')}::/64`;
}
