import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runDir } from './session-location.ts';
import { type ShownStore, storeOf } from './store.ts';

/** What the demo reads in the cluster's run directory. */
interface ClusterSettings {
  /** The address on which the site listens. */
  readonly host: string | undefined;
  readonly store: ShownStore;
  /** The value of `--session-bytes`. */
  readonly sessionBytes: number;
  readonly adminUrl: string;
  readonly adminToken: string;
}

let known: ClusterSettings | null = null;

/** Null outside a cluster, and until the cluster has written its addresses. */
export function clusterSettings(): ClusterSettings | null {
  const folder = runDir();
  if (folder !== null) known ??= readSettings(folder);
  return known;
}

function readSettings(folder: string): ClusterSettings | null {
  try {
    const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
    const { adminUrl } = JSON.parse(read('cluster.json'));
    const { host, store, sessionBytes } = JSON.parse(read('options.json'));
    if (typeof adminUrl !== 'string') return null;
    return { host, store: storeOf(store), sessionBytes, adminUrl, adminToken: read('admin-token').trim() };
  } catch {
    return null;
  }
}

export const currentStore = (): ShownStore => clusterSettings()?.store ?? { kind: 'log' };
