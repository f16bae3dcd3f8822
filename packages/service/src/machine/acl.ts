import type { Stats } from 'node:fs';
import type { Account } from './machine.ts';

/* The rules of POSIX access control lists, as in acl(5). */

/** The rights, as the bits of a mode, of entries such as `user:`, `user:998`, `group:` and `other:`. The mask is already applied. */
export type Acl = ReadonlyMap<string, number>;

export type AclUser = Pick<Account, 'uid' | 'groups'>;

export const [read, write, enter] = [0o4, 0o2, 0o1];

const letters = { r: read, w: write, x: enter };

const isMasked = (entry: string): boolean => entry !== 'user:' && entry !== 'other:';
const isNamed = (entry: string): boolean => !entry.endsWith(':');

export const aclOfMode = (mode: number): Acl =>
  new Map([
    ['user:', (mode >> 6) & 0o7],
    ['group:', (mode >> 3) & 0o7],
    ['other:', mode & 0o7],
  ]);

/** Reads what `getfacl --numeric` prints for one file. */
export function parseAcl(text: string): Acl {
  const all = new Map(
    [...text.matchAll(/^(\w+:\d*):([rwx-]{3})/gm)].map(([, entry = '', rights = '']) => [
      entry,
      Object.entries(letters).reduce((sum, [letter, bit]) => sum + (rights.includes(letter) ? bit : 0), 0),
    ]),
  );
  const mask = all.get('mask:') ?? 0o7;
  // With an empty mask, as after `chmod 600` or `chmod 705`, Linux ignores the named entries.
  const kept = [...all].filter(([entry]) => entry !== 'mask:' && (mask !== 0 || !isNamed(entry)));
  return new Map(kept.map(([entry, rights]) => [entry, isMasked(entry) ? rights & mask : rights]));
}

/** For `setfacl --set`. */
export function formatAcl(acl: Acl): string {
  const mask = [...acl].reduce((sum, [entry, rights]) => (isMasked(entry) ? sum | rights : sum), 0) || enter;
  const entries = acl.keys().some(isNamed) ? [...acl, ['mask:', mask] as const] : [...acl];
  return entries
    .map(([entry, rights]) => `${entry}:${rights}`)
    .sort()
    .join();
}

/** What the ACL of a file with these owners lets the user do. */
export function rightsOf(acl: Acl, owner: Pick<Stats, 'uid' | 'gid'>, { uid, groups }: AclUser): number {
  const own = acl.get(uid === owner.uid ? 'user:' : `user:${uid}`);
  const ofGroups = groups.flatMap((gid) => [
    acl.get(`group:${gid}`),
    gid === owner.gid ? acl.get('group:') : undefined,
  ]);
  const matching = ofGroups.filter((rights) => rights !== undefined);
  return own ?? (matching.length > 0 ? matching.reduce((sum, rights) => sum | rights) : (acl.get('other:') ?? 0));
}

/** Gives the user an entry of its own, with the rights that the user has now and with `more`. An entry hides the user's groups. */
export function withEntry(acl: Acl, owner: Pick<Stats, 'uid' | 'gid'>, user: AclUser, more = 0): Acl {
  const rights = rightsOf(acl, owner, user) | more;
  return rights === 0 ? acl : new Map(acl).set(user.uid === owner.uid ? 'user:' : `user:${user.uid}`, rights);
}

export const withoutEntry = (acl: Acl, { uid }: AclUser): Acl =>
  new Map([...acl].filter(([entry]) => entry !== `user:${uid}`));
