import { serviceError, tryProgram } from '../machine/machine.ts';
import type { InstalledService } from '../records/installed-services.ts';

/*
 * The layout of a snapshot. Root writes the manifest, and a restore trusts nothing else.
 *
 *   manifest.json
 *   files/<path>          each of the manifest's paths
 *   staged/databases/<n>  the copy of the manifest's nth database, from 0
 *   staged/frozen/        the files of the service's own folder that a push changes, as they were between two pushes
 *   staged/dumps/         what --before-backup has written
 */

export const layout = {
  manifest: 'manifest.json',
  files: 'files',
  staged: 'staged',
  databases: 'databases',
  frozen: 'frozen',
  dumps: 'dumps',
} as const;

export interface StoredPath {
  /** Absolute, and without symlinks. */
  readonly path: string;
  /** Whether only this service uses it. A restore replaces no other path, but only creates it. */
  readonly isOwn: boolean;
  /** The names under which the service reaches it through symlinks. */
  readonly aliases: readonly string[];
}

/** The original of a copy. */
export interface StoredDatabase {
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

/** The numbers of a machine's users or groups, by name. */
export type OwnerIds = Readonly<Record<string, number>>;

/** Later releases read this, so fields are only added. `format` changes only if an earlier release would restore it wrongly. */
export interface SnapshotManifest {
  readonly format: 1;
  readonly service: InstalledService;
  /** The names of all services that the server had. */
  readonly services: readonly string[];
  /** A path comes before those in it. */
  readonly paths: readonly StoredPath[];
  /** The real path of the service's own folder. */
  readonly state: string;
  readonly databases: readonly StoredDatabase[];
  /** What the snapshot is known to lack, as sentences. */
  readonly problems: readonly string[];
  readonly users: OwnerIds;
  readonly groups: OwnerIds;
  /** The home of the service's user. */
  readonly home: string;
  /** That user's authorized SSH keys, if the service takes pushes. */
  readonly keys: string | null;
}

/** Throws LIMPET_SERVICE for a format of a later release. */
export function parseManifest(text: string): SnapshotManifest {
  const manifest: SnapshotManifest = JSON.parse(text);
  if (manifest.format !== 1)
    throw serviceError('a later Limpet has made this snapshot: install that one to restore it');
  return manifest;
}

/** `also` has names that a directory service may know without listing them. */
export function readOwnerIds(database: 'passwd' | 'group', also: readonly string[]): OwnerIds {
  const outputs = [[], ['--', ...also]].map((keys) => tryProgram(['getent', database, ...keys]).output);
  const lines = outputs.join('\n').matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm);
  return Object.fromEntries(lines.map(([, name, id]) => [name, Number(id)]));
}
