/** Where the cluster keeps its sessions. */
export type ShownStore =
  | { readonly kind: 'log' | 'memory' | 'sealed' }
  /** `name` has no address, because every visitor sees it. */
  | { readonly kind: 'repository'; readonly name: string };

/** `option`: the value of `--store`. */
export function storeOf(option: string): ShownStore {
  if (option === 'buddy') return { kind: 'log' };
  if (option === 'memory' || option === 'sealed') return { kind: option };
  // A module exports a Redis client.
  return { kind: 'repository', name: option.startsWith('memcached:') ? 'memcached' : 'Redis' };
}
