import { describe, expect, test } from 'vitest';
import { aclOfMode, formatAcl, parseAcl, rightsOf, withEntry } from './acl.ts';

const owner = { uid: 1_000, gid: 1_000 };
const shop = { uid: 998, groups: [998, 50] };

describe('an ACL', () => {
  test('gives a user the rights of the first class that matches, within the mask', () => {
    const rightsUnder = (text: string): number => rightsOf(parseAcl(text.replaceAll(' ', '\n')), owner, shop);
    expect(rightsUnder('user::rwx user:998:--- group::r-x mask::r-x other::r-x')).toBe(0);
    expect(rightsUnder('user::rw- group::--- group:50:rw- mask::r-- other::---')).toBe(4);
    expect(rightsUnder('user::rwx group::--- other::r-x')).toBe(5);
  });

  test('keeps nobody out after chmod 705, because Linux then ignores its entries', () => {
    expect(rightsOf(parseAcl('user::rwx\nuser:998:---\ngroup::r-x\nmask::---\nother::r-x'), owner, shop)).toBe(5);
  });

  test('gets a mask that is not empty, so that an entry without rights counts', () => {
    expect(formatAcl(new Map(aclOfMode(0o705)).set('user:998', 0))).toBe(
      'group::0,mask::1,other::5,user:998:0,user::7',
    );
  });

  test('does not give back what chmod 600 has taken from others when the service gets its entry again', () => {
    const closed = parseAcl('user::rw-\nuser:33:r--\nuser:998:r--\ngroup::r--\nmask::---\nother::---');
    expect(formatAcl(withEntry(closed, owner, shop, 4))).toBe('group::0,mask::4,other::0,user:998:4,user::6');
  });

  test("keeps a user's right to write through a group when the user gets an entry", () => {
    expect(withEntry(aclOfMode(0o664), { uid: 0, gid: 50 }, shop, 4).get('user:998')).toBe(6);
  });
});
