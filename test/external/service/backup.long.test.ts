import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { commandBlocks } from '../../support/docs/page-commands.ts';
import { ranElsewhere } from '../../support/docs/page-commands-elsewhere.ts';
import { appAt } from './app.ts';
import { debian13, TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Archives of the script that came with Limpet 5.0.0 are restored by the steps of backup-rules.md. The second host is a fresh Debian 13. */

const restore = commandBlocks.find(({ heading }) => heading === 'Archives of the backup script')?.commands ?? [];
const script = readFileSync(join(repositoryRoot, 'test/fixtures/stored-1bd42a9a/backup-shop'), 'utf8');
const [old, fresh] = [new TestHost(), new TestHost()];

beforeAll(async () => {
  await Promise.all([old.boot(), fresh.boot(debian13)]);
  await old.run('apt-get install -y git');
  // The numbers of the old host's users mean others here.
  await fresh.run('for name in a b c d; do useradd --system $name; done\nrm -r /srv/shop/*');
}, 2 * setupMs);
afterAll(() => Promise.all([old.remove(), fresh.remove()]), setupMs);

/** The archive, and the browser's cookies. */
function carryOver(name: string): void {
  const files = [`${name}.tar.gz`, `${name}.jar`].map((file) => join('root', file));
  for (const file of files) copyFileSync(old.pathOf(file), fresh.pathOf(file));
}

test('the tests take every command that is listed for them', () => {
  const listed = Object.keys(ranElsewhere).filter((command) => ranElsewhere[command]?.includes('service/backup'));
  expect(listed).not.toEqual([]);
  expect(listed.filter((command) => !restore.includes(command))).toEqual([]);
});

describe('the backup of a site that takes pushes, made while it writes', () => {
  const [before, after] = [appAt(old, '/srv/shop', 8100), appAt(fresh, '/srv/shop', 8100)];
  const greet = (word: string): string => `sed s/'visit '/'${word} '/ /srv/shop/app.mjs >app.mjs`;
  const findCopies = "find /var/lib/shop -maxdepth 1 -name '*.copy*'";
  let savedRows: readonly string[] = [];

  test('has the paths that the install names', async () => {
    await before.create();
    const output = await before.run(`${before.install} --writable uploads --writable shop.db --git`);
    expect(output).toContain('backup /etc/limpet/shop.service.json /srv/shop /var/lib/shop\n');
    await before.push(greet('second'));
    await before.run('limpet service install --shared notes');
    await before.run(`runuser -u shop -- sh -c 'echo note >/var/lib/shop/current/notes/a'`);
    await before.push(greet('newest'));
    expect([await before.put('/uploads/a'), await before.get('/')]).toEqual(['saved', 'newest 1']);
  });

  test('has a copy of the database, and no sessions', async () => {
    expect(await before.put('/rows/1')).toBe('saved');
    old.write('/srv/backup-shop', script);
    await old.run('apt-get install -y sqlite3');

    const put = 'curl -fsS -X PUT http://127.0.0.1:8100/rows/$((++count))';
    const writing = old.run(`touch /run/writing\ncount=1\nwhile [ -e /run/writing ]; do ${put} || exit; done`);
    await old.until('curl -fsS http://127.0.0.1:8100/rows | grep -w 20');
    savedRows = (await before.get('/rows')).split(' ');
    const night = await old.attempt('sh /srv/backup-shop').finally(() => old.run('rm /run/writing'));
    await writing;
    expect(night).toEqual({ code: 0, stdout: '', stderr: '' });
    expect(await old.run(`stat -c %a ~/shop.tar.gz*\n${findCopies}`)).toBe('600');
    await old.run('tar -xzf ~/shop.tar.gz -C /run var/lib/shop/shop.db.copy');
    const read =
      "sqlite3 /run/var/lib/shop/shop.db.copy 'PRAGMA journal_mode' 'SELECT name FROM files WHERE rowid = 20'";
    expect(await old.run(read)).toBe('wal\n20');
    expect(await old.run('ls /var/lib/shop/limpet/sessions')).toContain('limpet-log-');
    expect(await old.run('tar -tzf ~/shop.tar.gz')).not.toContain('limpet-log-');
    carryOver('shop');
  });

  test('gives a fresh host the newest code, all data and the secret, but no sessions', async () => {
    expect(await fresh.run(restore.join('\n'))).not.toContain('warning');
    expect([await after.get('/'), await after.get('/uploads/a'), await after.get('/secret')]).toEqual([
      'newest 1',
      'bytes of /uploads/a',
      'private',
    ]);
    const rows = (await after.get('/rows')).split(' ');
    expect(rows.slice(0, savedRows.length)).toEqual(savedRows);
    expect(rows).toEqual(rows.map((_, at) => String(at + 1)));
    expect(await after.put('/rows/restored')).toBe('saved');
    await after.run('! runuser -u a -- test -r .env');
  });

  test('takes the next push there, and serves it after a reboot', async () => {
    await fresh.run(
      'install -d -o shop /srv/shop-work\nrunuser -u shop -- git clone -q /var/lib/shop/repo.git /srv/shop-work',
    );
    const output = await after.push(greet('restored'));
    expect(output).not.toMatch(/warning|not carried over|Nothing was deployed/);
    await fresh.reboot();
    expect([
      await after.get('/'),
      await after.get('/rows'),
      await after.run('cat /var/lib/shop/current/notes/a'),
    ]).toEqual(['restored 2', expect.stringMatching(/^1 2 .* restored$/), 'note']);
  });
});

describe('a backup that is unpacked before its user exists', () => {
  async function install(name: string, port: number, flags: string, tarball?: string) {
    const app = appAt(old, `/srv/${name}`, port);
    await app.create(tarball);
    await app.run(`${app.install} --writable uploads --writable shop.db ${flags}`);
    expect([await app.put('/uploads/a'), await app.put('/rows/a'), await app.get('/')]).toEqual([
      'saved',
      'saved',
      'visit 1',
    ]);
    await old.run(`systemctl stop ${name}`);
    return appAt(fresh, `/srv/${name}`, port);
  }

  test('is given to the new user, with the sessions that a stop has saved, also if Limpet 0.5.0 has made it', async () => {
    const blog = await install('blog', 8110, '', '/srv/0.5.0.tgz');
    await old.run(`cp ${tarballName} /srv/blog`);
    await old.run('tar -czf ~/blog.tar.gz /srv/blog /var/lib/blog /etc/limpet/blog.service.json');
    carryOver('blog');
    await fresh.run('tar -xzf ~/blog.tar.gz -C /');
    const output = await blog.run(`npm install ./${tarballName}\nnpx limpet service install`);
    expect(output).toContain('gave /var/lib/blog to the user blog');
    expect(output).not.toContain('warning');
    expect([
      await blog.get('/'),
      await blog.get('/secret'),
      await blog.put('/uploads/b'),
      await blog.put('/rows/b'),
      await blog.get('/rows'),
    ]).toEqual(['visit 2', 'private', 'saved', 'saved', 'a b']);
    expect(
      await fresh.run('find /srv/blog /var/lib/blog ! -user root ! -user blog -o ! -group root ! -group blog'),
    ).toBe('');
  });

  test("shares the same paths again if it has only the app's folder and the shared one", async () => {
    const wiki = await install('wiki', 8120, '--git --shared public/faces');
    await old.run('runuser -u wiki -- cp /etc/hostname /var/lib/wiki/current/public/faces/ann');
    await old.run('tar -czf ~/wiki.tar.gz /srv/wiki /var/lib/wiki/shared');
    carryOver('wiki');
    await fresh.run('tar -xzf ~/wiki.tar.gz -C /');
    expect(await wiki.run(`${wiki.install} --git`)).toContain('share .env, public/faces, shop.db, uploads in');
    await wiki.push('true');
    expect([await wiki.run('cat /var/lib/wiki/current/public/faces/ann'), await wiki.get('/rows')]).toEqual([
      'host',
      'a',
    ]);
  });
});
