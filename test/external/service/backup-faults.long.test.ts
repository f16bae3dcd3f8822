import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { TestHost } from './host.ts';
import { latestRestic, setupMs, tarballName } from './prepare.ts';

/* What can go wrong around a backup. A script stands in front of the real restic, and holds an upload back while the test acts. */

const host = new TestHost();
const repository = 'sftp:vault@localhost:/mnt/vault/limpet';
const password = 'the-password-of-this-test';
const restic = `RESTIC_PASSWORD=${password} restic -r ${repository}`;
const asShop = 'runuser -u shop --';

const resticScript = `#!/bin/sh
if [ "$1" = backup ] && [ -e /run/hold ]; then
  touch /run/held
  while [ -e /run/hold ]; do sleep 0.1; done
  rm /run/held
  [ ! -e /run/in-view ] || sh /run/in-view >/run/in-view.out 2>&1
fi
if [ "$1" = forget ] && [ -e /run/kill-forget ]; then
  rm /run/kill-forget
  /opt/restic "$@" &
  until ls /mnt/vault/limpet/locks | grep -qx '[0-9a-f]*'; do :; done
  kill -KILL $! $$
fi
[ "$1" = backup ] && [ -e /run/slow ] && set -- "$@" --limit-upload 100
exec /opt/restic "$@"
`;

/** It saves its notes as lowdb does, by a rename. */
const app = `import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { DatabaseSync } from 'node:sqlite';
const database = new DatabaseSync('shop.db', { timeout: 60000 });
database.exec('pragma journal_mode = wal; create table if not exists rows (name)');
createServer(({ method, url }, response) => {
  if (method === 'PUT') {
    database.prepare('insert into rows values (?)').run(url);
    writeFileSync('notes.new', url);
    renameSync('notes.new', 'notes.txt');
  }
  response.end(['v0', readFileSync('notes.txt'), database.prepare('select count(*) n from rows').get().n].join(' '));
}).listen(process.env.PORT);`;

const curl = (path = '/', flags = ''): Promise<string> =>
  host.run(`curl -fsS -m 60 ${flags} http://127.0.0.1:8100${path}`);
const listSnapshots = async (
  name = 'shop',
): Promise<{ id: string; isComplete: boolean; server: string; time: string }[]> =>
  JSON.parse(await host.run(`limpet backup list --json --service ${name}`)).snapshots;
/** The events of which the owner of shop has been told since the last call. */
const takeEvents = (): Promise<string> => host.run('cd /var/lib/shop\ncat events 2>/dev/null || true\nrm -f events');
const readStatus = (): Promise<string> => host.run('limpet status --service shop');

let versions = 0;
const push = (): Promise<string> =>
  host.run(
    [
      `cd /srv/work\n${asShop} sed -i -E "s/'v[0-9]+'/'v${++versions}'/" app.mjs`,
      `${asShop} git -c user.name=test -c user.email=test@localhost commit -qam v${versions}`,
      `${asShop} env OVER=0s git push /var/lib/shop/repo.git main 2>&1`,
    ].join('\n'),
  );

/** Runs `act` between the copies of shop and their upload. Returns what the backup has printed. */
async function duringUpload(act: () => Promise<unknown>): Promise<string> {
  const backup = host.run('touch /run/hold\nlimpet backup --service shop');
  backup.catch(() => {});
  await host.until('test -e /run/held');
  await act().finally(() => host.run('rm /run/hold'));
  return await backup;
}

beforeAll(async () => {
  await host.boot();
  host.write('/srv/shop/app.mjs', app);
  host.write('/srv/shop/notes.txt', 'none');
  host.write('/srv/shop/.gitignore', 'shop.db*\nnotes.txt\nuploads\n');
  host.write('/srv/docs/public/index.html', 'manual');
  host.write('/usr/local/bin/restic', resticScript);
  cpSync(await latestRestic(), host.pathOf('/opt/restic-latest'));
  cpSync(join(repositoryRoot, 'test/fixtures/kill-at-change.mjs'), host.pathOf('/srv/kill-at-change.mjs'));
  await host.run(
    [
      `apt-get install -y git restic sqlite3\nnpm install -g ./${tarballName}\nrm ${tarballName}`,
      'chmod +x /usr/local/bin/restic\nln -s /usr/bin/restic /opt/restic',
      `limpet service install app.mjs --nodes 1 --port 8100 --git --writable uploads --writable shop.db --shared notes.txt --notify 'echo $LIMPET_EVENT >>~/events'`,
      `install -d -o shop /srv/work\ncd /srv/work\n${asShop} sh -c 'cp ../shop/app.mjs ../shop/.gitignore . && git init -qb main && git add -A'`,
      'cd /srv/docs\nlimpet service install --static public --port 8110 --sleep-after 2s',
      'useradd --create-home vault\nmkdir /mnt/vault\nmount -t tmpfs -o size=200m,uid=vault tmpfs /mnt/vault',
      "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519",
      'install -D -o vault ~/.ssh/id_ed25519.pub ~vault/.ssh/authorized_keys',
      '(umask 077 && mkdir ~/private && echo only-for-root >~/private/secret)',
    ].join('\n'),
  );
  await push();
  await curl('/one', '-X PUT');
}, setupMs);
afterAll(() => host.remove(), setupMs);

test('a setup that cannot log in says why, and leaves nothing set up', async () => {
  await host.until('ssh-keyscan localhost | grep . >/run/known_hosts');
  expect(await host.refusal(`limpet backup setup ${repository}`)).toContain(`root cannot log in to ${repository}`);
  expect(await host.refusal('limpet backup')).toContain('this server has no backups yet');
  expect(await readStatus()).not.toContain('backup');
  await host.run(`cp /run/known_hosts ~/.ssh\nRESTIC_PASSWORD=${password} limpet backup setup ${repository}`);
});

test('a backup does not wake a site, and leaves out the sessions that it has saved', async () => {
  await host.until('limpet status --service docs | grep "is asleep"');
  await host.run('runuser -u docs -- install -D /dev/null /var/lib/docs/limpet/sessions/saved');
  const readStart = (): Promise<string> => host.run('systemctl show -p ActiveEnterTimestampMonotonic docs');
  const start = await readStart();
  await host.run('limpet backup --service docs\nlimpet restore docs --to ~/asleep');
  await host.run('test ! -e ~/asleep/var/lib/docs/limpet/sessions');
  expect(await host.run('limpet status --service docs')).toMatch(/is asleep.*\nlast complete backup: /);
  expect(await readStart()).toBe(start);
});

describe.each([
  ["Debian's restic", '/usr/bin/restic'],
  ['the latest restic', '/opt/restic-latest'],
])('with %s', (_, program) => {
  beforeAll(() => host.run(`ln -sf ${program} /opt/restic`));

  async function expectRecovery(before: readonly unknown[]): Promise<void> {
    expect(await readStatus()).toContain('problem: The last backup has failed');
    await host.run(
      `rm -f /var/lib/shop/shared/uploads/large\nlimpet backup --service shop\n${restic} check --read-data`,
    );
    expect((await listSnapshots()).slice(0, -1)).toEqual(before);
    expect(await readStatus()).not.toContain('problem');
  }
  const addLargeUpload = `${asShop} sh -c 'head -c 30M /dev/urandom >/var/lib/shop/shared/uploads/large'`;

  test('a full repository is named, and loses nothing', async () => {
    const before = await listSnapshots();
    await host.run(`${addLargeUpload}\nmount -o remount,size=10m /mnt/vault`);
    const { code, stdout } = await host.attempt('limpet backup --service shop');
    await host.run('mount -o remount,size=200m /mnt/vault');
    expect([code, stdout]).toEqual([1, expect.stringMatching(`there is (probably )?no room in ${repository}`)]);
    await expectRecovery(before);
  });

  test('a wrong password is named, and loses nothing', async () => {
    const [before, settings] = [await listSnapshots(), '/etc/limpet/backup/settings.json'];
    const wrong = `the password does not open ${repository}`;
    expect(await host.refusal(`RESTIC_PASSWORD=wrong limpet backup setup ${repository}`)).toContain(wrong);
    await host.run(`sed -i s/${password}/changed/ ${settings}`);
    const refusal = await host.refusal('limpet backup --service shop');
    await host.run(`sed -i s/changed/${password}/ ${settings}`);
    expect(refusal).toContain(wrong);
    await expectRecovery(before);
  });

  test('a nightly backup that is killed is reported, and its lock does not stay', async () => {
    const before = await listSnapshots();
    await host.run(`${addLargeUpload}\ntouch /run/slow\nsystemctl start --no-block limpet-backup`);
    await host.until(
      "pgrep -ax restic | grep 'service=shop.*--limit-upload'\nls /mnt/vault/limpet/locks | grep -x '[0-9a-f]*'",
    );
    await host.run('journalctl --sync --rotate --vacuum-time=1us\nrm /run/slow');
    await host.run(
      'kill -STOP $(pgrep -x restic)\nkill -KILL $(pgrep -x restic) $(systemctl show --value -p MainPID limpet-backup)',
    );
    await host.until("journalctl -u limpet-backup | grep 'the backup was killed'\nsystemctl is-failed limpet-backup");
    expect(await host.run('ls /mnt/vault/limpet/locks\nls /var/lib/limpet-backup')).toMatch(/^[0-9a-f]{64}\nlast$/);
    await expectRecovery(before);
    expect(await host.run('ls /mnt/vault/limpet/locks')).toBe('');
  });

  test('the exclusive lock of a thinning that is killed does not block the next backup', async () => {
    const killed = await host.run('touch /run/kill-forget\nlimpet backup --service docs\nls /mnt/vault/limpet/locks');
    expect(killed).toMatch(/no old snapshot was removed: restic was killed\n[0-9a-f]{64}$/);
    expect(await host.run('limpet backup --service docs\nls /mnt/vault/limpet/locks')).toMatch(
      /^docs: stored a complete.*$/,
    );
  });

  test('a snapshot is marked as incomplete afterwards if restic could not read a file', async () => {
    // A read at the start of this file fails.
    const file = '/srv/docs/public/unreadable';
    await host.run(`touch ${file}\nmount --bind /proc/1/mem ${file}`);
    const { code, stdout } = await host.attempt('limpet backup --service docs');
    await host.run(`umount ${file}\nrm ${file}`);
    expect([code, stdout]).toEqual([1, expect.stringMatching(/could not read a file: .*unreadable/)]);
    expect((await listSnapshots('docs')).slice(-2)).toMatchObject([{ isComplete: true }, { isComplete: false }]);
  });

  test('odd names of databases are copied, and their journals left out', async () => {
    const names = ['a b [1]*$HOME', 'line\\nbreak ', '!?#%41'];
    const create = names.map((name) => `sqlite3 ./$'${name}' 'create table t (n)' && touch ./$'${name}-journal'`);
    host.write('/srv/odd.sh', ['mkdir -p ~/odd', 'cd ~/odd', 'rm -f ./*', ...create, 'touch "a b 1x"'].join('\n'));
    await host.run(`${asShop} bash -e /srv/odd.sh`);
    const lateJournals = `cd /var/lib/shop/odd\nfor name in *; do [ ! -s "$name" ] || ${asShop} touch "./$name-wal"; done`;
    await duringUpload(() => host.run(lateJournals));
    const stored = await host.run(`${restic} ls --json latest --tag limpet-service=shop | grep -F /odd/`);
    expect(stored.split('\n').map((line) => JSON.parse(line).name)).toEqual(['a b 1x']);
    await host.run('rm -rf ~/odd\nlimpet restore shop --to ~/odd');
    const count = `cd ~/odd/var/lib/shop/odd\nfor name in *; do sqlite3 "./$name" 'select count(*) from sqlite_master'; done | sort | xargs`;
    expect(await host.run(`${count}\nrm -r /var/lib/shop/odd`)).toBe('0 1 1 1');
  });

  test("thinning keeps the promised snapshots, the last complete one, and another server's", async () => {
    const [{ server = '' } = {}] = await listSnapshots();
    const name = program.includes('latest') ? 'later' : 'earlier';
    const add = (id: string, state: string, time: string): string =>
      `${restic} backup -q --time '2020-${time}:00:00' --tag limpet-server=${id},limpet-service=${name},limpet-${state} /etc/hostname`;
    const days = ['01', '02', '03', '04', '05', '06', '07', '08', '09'];
    await host.run(
      [
        ...['01-01 01', '01-01 02', '06-01 01'].map((time) => add('other', 'complete', time)),
        add(server, 'complete', '02-01 01'),
        ...[...days.map((day) => `03-${day} 01`), '03-09 02'].map((time) => add(server, 'incomplete', time)),
        'limpet backup --service docs',
      ].join('\n'),
    );
    // The first of March is a Sunday, and so stands for its week.
    const march = ['01', ...days.slice(2)].map((day) => `03-${day}T01`);
    expect((await listSnapshots(name)).map(({ time }) => time.slice(5, 13))).toEqual([
      '01-01T01',
      '01-01T02',
      '02-01T01',
      ...march,
      '03-09T02',
      '06-01T01',
    ]);
  });
});

test('the owner has heard of the first failure and of its end', async () => {
  expect(await takeEvents()).toMatch(/^backup-failed\nbackup-failed-resolved\b/);
});

test('Ctrl-C ends a backup with a message, and counts as no failure', async () => {
  const backup = host.attempt('touch /run/hold\necho $$ >/run/pid\nexec limpet backup --service shop');
  await host.until('test -e /run/held');
  await host.run('kill -INT $(cat /run/pid)');
  const { code, stderr } = await backup;
  expect([code, stderr]).toEqual([1, expect.stringContaining('the backup was interrupted')]);
  expect(await host.run('rm /run/hold /run/held\nls /var/lib/limpet-backup')).toBe('last');
  expect(await readStatus()).not.toContain('problem');
});

describe('--before-backup', () => {
  const setDump = (line: string): Promise<string> =>
    host.run(`limpet service install --service shop --before-backup '${line}'`);
  afterAll(() => host.run('limpet service install --service shop --drop before-backup\nlimpet backup --service shop'));

  test("runs as the service's user, and gets nothing of the repository", async () => {
    await setDump('{ id -un; env; cat /proc/*/cmdline /proc/*/environ /etc/limpet/backup/*; } >$DUMP_DIR/seen; true');
    await host.run(`RESTIC_PASSWORD=${password} limpet backup setup\nlimpet restore shop --to ~/seen`);
    const seen = await host.run('cat ~/seen/var/lib/shop/restored-dumps/seen');
    expect(seen).toMatch(/^shop\n.*LIMPET_SERVICE_NAME=shop/s);
    // The shell of this test has the password in its command line.
    expect(seen.replaceAll(`RESTIC_PASSWORD=${password} limpet`, '')).not.toContain(password);
  });

  test.each([
    ['echo half >$DUMP_DIR/dump; echo refused >&2; exit 4', /refused\n.*has exited with 4/],
    ['echo whole dump', /has written no dump into \$DUMP_DIR/],
  ])('leaves an incomplete snapshot after `%s`, which a restore does not choose silently', async (line, cause) => {
    await setDump(line);
    const { code, stdout, stderr } = await host.attempt('limpet backup');
    expect([code, stdout, stderr]).toEqual([
      1,
      expect.stringMatching(cause),
      expect.stringContaining('shop is incomplete'),
    ]);
    expect(stdout).toContain('docs: stored a complete snapshot');
    expect(await readStatus()).toContain('problem: The last backup is incomplete');
    const [, id] =
      /--at (\w+) +incomplete.*\n +--at \w+ +complete/.exec(await host.refusal('limpet restore shop --to ~/part')) ??
      [];
    expect(await host.run(`limpet restore shop --to ~/part --at ${id}`)).toContain('the snapshot is incomplete');
    await host.run('cd ~/part/var/lib/shop\ntest -s shared/shop.db\ntest ! -e restored-dumps\nrm -r ~/part');
  });

  test('makes no push wait, and runs again after one, so that the dump belongs to the release', async () => {
    await setDump('cp app.mjs $DUMP_DIR; touch ~/dumping; while [ -e ~/slow ]; do sleep 0.1; done');
    const backup = host.run('touch ~shop/slow\nlimpet backup --service shop');
    await host.until('test -e ~shop/dumping');
    await push().finally(() => host.run('rm ~shop/slow ~shop/dumping'));
    await backup;
    await host.run(
      'limpet restore shop --to ~/again\ncd ~/again/var/lib/shop\ncmp restored-dumps/app.mjs releases/*/app.mjs',
    );
    expect(await host.run('cat ~/again/var/lib/shop/restored-dumps/app.mjs')).toContain(`'v${versions}'`);
  });
});

test('a push during the upload does not wait, and the snapshot has none of it', async () => {
  const [before, commit] = [await curl('/two', '-X PUT'), await host.run(`cd /srv/work\n${asShop} git rev-parse HEAD`)];
  await duringUpload(async () => {
    await push();
    await curl('/three', '-X PUT');
  });
  await host.run('limpet restore shop --replace');
  expect(await curl()).toBe(before);
  expect(await host.run(`cd /\n${asShop} git --git-dir /var/lib/shop/repo.git rev-parse main`)).toBe(commit);
  expect(await push()).not.toMatch(/warning|Nothing was deployed/);
  expect(await curl()).toBe(before.replace(/^v\d+/, `v${versions}`));
});

test('symlinks of the site lead root nowhere, even if they appear during the backup', async () => {
  const [shared, staged] = ['/var/lib/shop/shared', '/var/lib/limpet-backup/work/staged'];
  // What restic does if a folder is swapped after it has listed it.
  host.write('/srv/in-view', `cat files${shared}/uploads/swapped/secret; cat staged/dumps/secret; true`);
  await host.run(`cp /srv/in-view /run\n${asShop} mkdir ${shared}/uploads/swapped`);
  await duringUpload(() =>
    host.run(
      [
        `${asShop} rmdir ${shared}/uploads/swapped`,
        `${asShop} ln -s ~/private ${shared}/uploads/swapped`,
        `${asShop} ln -s ~/private ${staged}/dumps`,
        `${asShop} mkdir -p ${staged}/frozen/shared/uploads/swapped`,
        `${asShop} touch ${staged}/frozen/shared/uploads/swapped/planted`,
      ].join('\n'),
    ),
  );
  expect(
    (await host.run('rm /run/in-view\ncat /run/in-view.out')).match(/Too many levels of symbolic links/g),
  ).toHaveLength(2);
  await host.run(`limpet restore shop --to ~/links\n${asShop} rm ${shared}/uploads/swapped`);
  expect(await host.run('ls ~/private\n! grep -r only-for-root ~/links\nstat -c %U ~/private/secret')).toBe(
    'secret\nroot',
  );
});

test("a data folder elsewhere is stored through root's symlink, and is missed aloud through the site's", async () => {
  await host.run(
    [
      'mkdir /mnt/photos\nmount -t tmpfs -o uid=shop,mode=700 tmpfs /mnt/photos',
      `${asShop} sh -c 'echo cat >/mnt/photos/a && cd ~ && echo photos >>shared.txt && ln -s /mnt/photos current/photos'`,
    ].join('\n'),
  );
  expect((await host.attempt('limpet backup --service shop')).stdout).toContain(
    'leads to /mnt/photos, which is outside',
  );
  await host.run('ln -s /mnt/photos /srv/shop/photos\nlimpet backup --service shop\necho dog >/mnt/photos/a');
  await host.run('limpet restore shop --replace');
  expect(await host.run('cd /mnt/photos\ncat a .before-restore-*/a\nstat -c %U .')).toBe('cat\ndog\nshop');
});

test('a database for whose copy the disk has no room is stored as it is, and marked', async () => {
  await host.run('mount -t tmpfs -o size=100m,mode=755 tmpfs /var/lib/limpet-backup');
  const { code, stdout } = await host.attempt('limpet backup --service shop');
  expect([code, stdout]).toEqual([1, expect.stringMatching(/shop\.db is stored only as a plain file.*the disk has/)]);
  // On another file system, the restore has to copy.
  await host.run('mount -o remount,size=500m /var/lib/limpet-backup\nlimpet backup --service shop');
  const before = await curl();
  await host.run('limpet restore shop --replace\numount /var/lib/limpet-backup');
  expect(await curl()).toBe(before);
});

test.each([
  'setfacl --recursive',
  'systemctl disable,--now,shop.socket',
  'renameSync /var/lib/limpet-backup/restores/shop/files/var/lib/shop',
  'renameSync /etc/limpet/shop.service.json.new',
  'systemctl restart,shop.service',
])('a restore that is killed at `%s` is finished by the same command, and loses nothing', async (step) => {
  const before = await curl();
  await host.run('rm -rf /var/lib/shop.before-*');
  await curl('/unsaved', '-X PUT');
  const killed = await host.attempt(
    `KILL_AT='${step}' node --import /srv/kill-at-change.mjs /usr/bin/limpet restore shop --replace`,
  );
  expect(killed.stderr).toContain('killed at');
  await host.run('limpet restore shop --replace');
  expect(await curl()).toBe(before);
  expect(
    await host.run(
      "cd /var/lib\nfor old in shop.before-*; do sqlite3 $old/shared/shop.db 'select name from rows'; done",
    ),
  ).toContain('/unsaved');
  expect(await host.run('ls /var/lib/limpet-backup/restores')).toBe('');
});

test("a restore makes a missing login with its keys, and never replaces a login's own keys", async () => {
  const keys = '~ann/.ssh/authorized_keys';
  await host.run(
    [
      `useradd --create-home ann\nrunuser -u ann -- sh -c 'cd && mkdir -p .ssh sites/blog && echo old-key >${keys} && echo blog >sites/blog/index.html'`,
      'cd ~ann/sites/blog\nlimpet service install --static . --user ann --git --port 8120',
      'limpet backup --service blog',
      `echo new-key >${keys}`,
    ].join('\n'),
  );
  expect(await host.run('limpet restore blog --replace')).toContain('authorized_keys stays as it is');
  expect(await host.run(`cat ${keys}`)).toBe('new-key');
  await host.run('limpet service uninstall --service blog\nloginctl disable-linger ann\nrm -r /var/lib/blog');
  await host.until('userdel -r ann');
  await host.run('useradd bob\nlimpet restore blog');
  expect(
    await host.run(`cat ${keys}\nstat -c %U ${keys} ~ann/sites ~ann/sites/blog | xargs\ncurl -fsS 127.0.0.1:8120`),
  ).toBe('old-key\nann ann ann\nblog');
});

describe('beside another service', () => {
  const [keys, asCafe] = ['/var/lib/cafe/.ssh/authorized_keys', 'runuser -u cafe --'];
  const setKey = (key: string): string => `${asCafe} sh -c 'mkdir -p ~/.ssh && echo ${key} >${keys}'`;
  const readCode = (): Promise<string> => host.run('curl -s -o /dev/null -w %{http_code} 127.0.0.1:8130');
  const readSecret = (): Promise<string> => host.run(`grep -o '"secret":"[^"]*' /var/lib/cafe/limpet/maintenance.json`);
  const readGaps = async (name: string): Promise<string> => {
    const { code, stdout } = await host.attempt(`limpet backup --service ${name}`);
    expect(code).toBe(1);
    return stdout;
  };

  beforeAll(async () => {
    const server = "require('node:http').createServer((_, response) => response.end()).listen(process.env.PORT);";
    for (const name of ['cafe', 'admin', 'admin-v2']) host.write(`/srv/${name}/app.cjs`, server);
    await host.run(
      [
        'cd /srv/cafe\n(umask 077 && echo A=1 >.env.production)',
        'limpet service install app.cjs --nodes 1 --port 8130 --git --writable uploads --env-file .env.production',
        'useradd --create-home deploy\nchown -R deploy: /srv/admin\ncd /srv/admin',
        'limpet service install app.cjs --nodes 1 --port 8140 --user deploy --env-file /srv/cafe/.env.production',
        // The setup is for a run without the tests above.
        `${setKey('old-key')}\nlimpet backup --service cafe || RESTIC_PASSWORD=${password} limpet backup setup /var/backups/limpet`,
      ].join('\n'),
    );
  }, setupMs);

  test("a restore keeps the present keys, the closed site and the neighbour's access, even if it is killed", async () => {
    const readStart = (): Promise<string> => host.run('systemctl show -p MainPID admin');
    await host.run(`${setKey('new-key')}\nlimpet maintenance on --service cafe`);
    const before = [await readSecret(), await readStart()];
    const killed = await host.attempt(
      "KILL_AT='renameSync /var/lib/limpet-backup/restores/cafe/files/var/lib/cafe' node --import /srv/kill-at-change.mjs /usr/bin/limpet restore cafe --replace",
    );
    expect(killed.stderr).toContain('killed at');
    expect(await host.run('limpet restore cafe --replace')).toContain('cafe is in maintenance mode');
    expect([await readSecret(), await readStart()]).toEqual(before);
    expect([await host.run(`${asCafe} cat ${keys}`), await readCode()]).toEqual(['new-key', '503']);
    await host.run('systemctl restart admin\ncurl -fsS -m 60 127.0.0.1:8140');
  });

  test('a restore revives no deleted file of keys, and says that the snapshot has closed the site', async () => {
    await host.run(`limpet backup --service cafe\nlimpet maintenance off --service cafe\nrm ${keys}`);
    expect(await host.run(`limpet restore cafe --replace\ntest ! -e ${keys}`)).toContain('cafe is in maintenance mode');
    expect(await readCode()).toBe('503');
  });

  test('a linked data folder is missed aloud until the advice is followed, and other symlinks are not', async () => {
    const uploads = '/var/lib/cafe/shared/uploads';
    await host.run(
      [
        `install -d -o cafe /mnt/videos /mnt/menus /var/log/cafe\nln -s /mnt/videos ${uploads}/videos`,
        'install -d -g deploy -m 775 /mnt/scans\nln -s /mnt/scans /srv/admin/scans',
        'touch /mnt/videos/a /mnt/menus/a /mnt/scans/a',
        `cd ${uploads}\nln -s /tmp /var/log/cafe /dev/null /usr/share /bin/sh /missing /srv/cafe/app.cjs .\nln -s .. up`,
      ].join('\n'),
    );
    expect((await readGaps('cafe')).match(/leads to .*/g)).toEqual([
      expect.stringMatching(/^leads to \/mnt\/videos, .* link to it as root in \/srv\/cafe$/),
    ]);
    await host.run('ln -s /mnt/videos /srv/cafe\nlimpet backup --service cafe\nrm /srv/cafe/videos');
    await host.run('ln -s /mnt/menus /srv/cafe\nchgrp users /srv/cafe\nchmod g+w /srv/cafe');
    expect((await readGaps('cafe')).match(/leads to .* bind mount/g)).toHaveLength(2);
    expect(await readGaps('admin')).toMatch(/leads to \/mnt\/scans, .* bind mount/);
    for (const [name, link] of [
      ['admin', '/srv/admin/scans'],
      ['', '/srv/cafe/menus'],
      ['cafe', `${uploads}/videos`],
    ]) {
      await host.run(`folder=$(readlink ${link})\nrm ${link}\nmkdir ${link}\nmount --bind $folder ${link}`);
      if (name) await host.run(`limpet backup --service ${name}\nlimpet restore ${name} --to ~/${name}`);
    }
    await host.run(`ls ~/admin/srv/admin/scans/a ~/cafe/srv/cafe/menus/a ~/cafe${uploads}/videos/a`);
    expect(await host.refusal('limpet restore admin --replace')).toMatch(/\/srv\/admin\/scans is a mount inside/);
  });

  test('a version that was deployed from another folder is missed aloud', async () => {
    await host.run('limpet deploy /srv/admin-v2/app.cjs --over 0s --service admin');
    expect(await readGaps('admin')).toMatch(/admin-v2\/app\.cjs is outside .* deploy it from there/);
    await host.run('cp -r /srv/admin-v2 /srv/admin/v2\nlimpet deploy /srv/admin/v2/app.cjs --over 0s --service admin');
    await host.run('limpet backup --service admin');
  });
});

test('a snapshot of the first release with backups comes back whole', async () => {
  const stored = join(repositoryRoot, 'test/fixtures/stored-backups/repository');
  cpSync(stored, host.pathOf('/srv/stored'), { recursive: true });
  const restore = 'RESTIC_PASSWORD=fixture limpet restore books --from /srv/stored';
  const [, id] = /--at (\w+) +complete/.exec(await host.refusal(restore)) ?? [];
  expect(await host.run(`${restore} --at ${id}`)).toMatch(/restored-dumps\/books\.sql.*undrain report/s);
  await host.run('limpet service install --service books');
  expect(await host.run('curl -fsS 127.0.0.1:8200')).toBe('pushed private setting emma');
  const read = 'cat restored-dumps/books.sql current/uploads/cover .ssh/authorized_keys';
  expect(await host.run(`cd /var/lib/books\n${read}\nrunuser -u books -- git -C repo.git log --format=%s`)).toBe(
    'dump\ncover\nssh-ed25519 AAAA ann\nPush the app',
  );
});

test('the status warns after two days, also for a stopped service', async () => {
  const record = { outcome: 'complete', completeAtMs: Date.now() - 49 * 3_600_000 };
  host.write('/var/lib/limpet-backup/last/shop.json', JSON.stringify(record));
  const warning = /last complete backup: 2 d ago\n.*problem: The last backup is older than two days/s;
  expect(await readStatus()).toMatch(warning);
  expect((await host.attempt('systemctl stop shop\nlimpet status --service shop')).stdout).toMatch(warning);
});
