/** Where the cluster keeps its sessions. */
export type ShownStore =
  | { readonly kind: 'log' | 'sealed' }
  /** `name` has no address, because every visitor sees it. */
  | { readonly kind: 'repository'; readonly name: string };

/** `option`: the value of `--store`. */
export function storeOf(option: string): ShownStore {
  if (option === 'buddy' || option === 'memory') return { kind: 'log' };
  if (option === 'sealed') return { kind: 'sealed' };
  // A module exports a Redis client.
  return { kind: 'repository', name: option.startsWith('memcached:') ? 'memcached' : 'Redis' };
}
