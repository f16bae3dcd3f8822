import { isIPv6 } from 'node:net';
import type { ClientLimits } from '@limpet/core';

/** `key` is null for a shared address, which has no per-address limit. */
export type ConnectionAdmission =
  | { readonly kind: 'admitted'; readonly key: string | null }
  | { readonly kind: 'address-busy' }
  | { readonly kind: 'full' };

/** Counts client connections, in total and per address. */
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

/** IPv6 addresses are counted per /64, because a client usually controls that whole network. */
export function connectionLimitKey(address: string): string {
  // The first call of isIPv6 takes about 10 ms, so IPv4 clients skip it.
  if (!address.includes(':') || !isIPv6(address)) return address;
  const [plain = ''] = address.split('%');
  const [listener = '', back] = plain.split('::');
  const head = listener === '' ? [] : listener.split(':');
  const tail = back === undefined || back === '' ? [] : back.split(':');
  // An embedded IPv4 address counts as two groups, and is never part of the /64 prefix.
  const groups = tail.length + (tail.at(-1)?.includes('.') ? 1 : 0);
  const zeros = back === undefined ? 0 : 8 - head.length - groups;
  const all = [...head, ...Array<string>(Math.max(0, zeros)).fill('0'), ...tail];
  const network = all.slice(0, 4).map((group) => Number.parseInt(group, 16).toString(16));
  return `${network.join(':')}::/64`;
}
