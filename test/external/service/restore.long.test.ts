import { cpSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandBlocks } from '../../support/docs/page-commands.ts';
import { appAt } from './app.ts';
import { acceptTerms, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { latestRestic, runOnMachine, setupMs, tarballName } from './prepare.ts';

/*
 * docs/backups.md, word by word: three sites are backed up with Debian's restic, and restored on a fresh host with the latest one. The hosts
 * have no network, so each has the SFTP server itself, and the test carries the repository over. Each test continues from the one before it.
 */

const [old, fresh] = [new TestHost(), new TestHost()];
const blocks = commandBlocks.filter(({ page }) => page === 'docs/backups.md');
/** Debian has a system user called backup. */
const repository = 'sftp:vault@vault.example:limpet';
const nextBlock = (): string =>
  (blocks.shift()?.commands.join('\n') ?? expect.unreachable('the page has no further block')).replaceAll(
    'backup@',
    'vault@',
  );

const curl = (host: TestHost, site: string, path = '/', flags = ''): Promise<string> =>
  host.run(`curl -fsS -m 60 -b ~/jar -c ~/jar ${flags} https://${site}.localhost${path}`);
const put = (host: TestHost, site: string, path: string): Promise<string> => curl(host, site, path, '-X PUT -d bytes');
const readJobs = async (host: TestHost) => JSON.parse(await host.run('limpet status --json --service shop')).jobs;

/** It keeps its pages in PostgreSQL. */
const wikiApp = `import { execFileSync } from 'node:child_process';
import { createServer } from 'node:http';
const ask = (sql) => execFileSync('psql', ['-Atc', sql]);
createServer(({ method, url }, response) => {
  if (method === 'PUT') ask(\`create table if not exists pages (name text); insert into pages values ('\${url}')\`);
  response.end(ask('select name from pages'));
}).listen(process.env.PORT);`;

const addDatabase = [
  'apt-get install -y postgresql',
  'cd /',
  'runuser -u postgres -- createuser wiki',
  'runuser -u postgres -- createdb -O wiki pages',
].join('\n');

async function prepare(host: TestHost): Promise<void> {
  await host.boot();
  await host.run(
    [
      `npm install -g ./${tarballName}`,
      'echo 127.0.0.1 wiki.localhost docs.localhost vault.example >>/etc/hosts',
      'useradd --create-home vault',
      "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519",
      'install -D -o vault ~/.ssh/id_ed25519.pub ~vault/.ssh/authorized_keys',
    ].join('\n'),
  );
  await host.until('ssh-keyscan vault.example shop.localhost | grep . >/etc/ssh/ssh_known_hosts');
}

const carryOver = (...paths: readonly string[]): Promise<unknown> =>
  Promise.all(paths.map((path) => runOnMachine('cp -aT "$1" "$2"', '/', old.pathOf(path), fresh.pathOf(path))));

/** Over SSH, with a key that only the service accepts. */
const push = (host: TestHost, word: string): Promise<string> =>
  host.run(
    [
      'cp -aT /srv/npm ~shop/.npm\nchown -R shop: ~shop/.npm\ncd /srv/work',
      `sed -i -E 's/\`[a-z]+ (\\$\\{req.session)/\`${word} \\1/' app.mjs`,
      `git add -A && git -c user.name=test -c user.email=test@localhost commit -qm ${word}`,
      "GIT_SSH_COMMAND='ssh -o IdentitiesOnly=yes -i /srv/push-key' git push shop@shop.localhost:/var/lib/shop/repo.git main 2>&1",
    ].join('\n'),
  );

beforeAll(async () => {
  await Promise.all([prepare(old), prepare(fresh)]);
  cpSync(await latestRestic(), fresh.pathOf('/usr/local/bin/restic'));
  // The numbers of the old host's users mean others here.
  await fresh.run('for name in a b c d; do useradd --system $name; done\nrm -r /srv/shop/*');

  await old.run(`apt-get install -y certbot git haproxy && systemctl disable --now haproxy\n${addDatabase}`);
  await startAuthority(old);
  await appAt(old, '/srv/shop', 443).create();
  old.write('/srv/wiki/app.mjs', wikiApp);
  old.write('/srv/docs/public/index.html', 'manual');
  old.write('/etc/systemd/system/shop.service.d/own.conf', '[Service]\nEnvironmentFile=/etc/shop.env\n');
  await old.run(
    [
      acceptTerms,
      '(umask 077 && echo OWN=setting >/etc/shop.env)',
      'git init -qb main /srv/work && cp app.mjs package*.json limpet.tgz .gitignore /srv/work',
      "npx limpet service install app.mjs --domain shop.localhost --nodes 1 --adopt-sessions on --git --writable uploads --writable shop.db --job 'mail: sleep 1000'",
      "ssh-keygen -q -t ed25519 -N '' -f /srv/push-key",
      'runuser -u shop -- install -D -m 600 /srv/push-key.pub /var/lib/shop/.ssh/authorized_keys',
      'cd /srv/wiki\n(umask 077 && echo PGDATABASE=pages >.env)',
      'limpet service install app.mjs --domain wiki.localhost --nodes 1 --env-file .env',
      'cd /srv/docs\nlimpet service install --static public --domain docs.localhost',
    ].join('\n'),
  );
  await push(old, 'first');
  for (const path of ['/rows/1', '/uploads/a']) await put(old, 'shop', path);
  await put(old, 'wiki', '/home');
}, 2 * setupMs);
afterAll(() => Promise.all([old.remove(), fresh.remove()]), setupMs);

let password = '';
let acknowledged: readonly string[] = [];

describe('the old server', () => {
  test('sets up backups of all sites, and keeps the password from everybody but root', async () => {
    const output = await old.run(nextBlock());
    expect(output).not.toContain('warning');
    expect(output.match(/^\w+(?=: stored a complete snapshot)/gm)).toEqual(['docs', 'shop', 'wiki']);
    password = /password +(\w+)/.exec(output)?.[1] ?? '';
    expect(await old.run('restic version')).toContain('restic 0.14');
    expect((await old.run(nextBlock())).match(/ complete .*this server/g)).toHaveLength(6);
    const search = `grep -rlF ${password} /etc /var/lib /var/cache/limpet-backup /run/systemd /usr/local`;
    expect(await old.run(`stat -c '%n %U %a' $(${search})`)).toBe('/etc/limpet/backup/settings.json root 600');
  });

  test('makes a nightly backup with a dump, while the app writes all the time', async () => {
    await old.run(nextBlock());
    await old.run('limpet maintenance on --service docs');
    const write =
      'curl -fsS -o /dev/null -X PUT https://shop.localhost/rows/$((++count)) && echo $count >>/run/acknowledged';
    const writing = old.run(`touch /run/writing\ncount=1\nwhile [ -e /run/writing ]; do ${write} || exit; done`);
    await old.until('grep -x 20 /run/acknowledged');
    expect(await curl(old, 'shop')).toBe('first 1');
    acknowledged = ['1', ...(await old.run('cat /run/acknowledged')).split('\n')];
    await old.run('systemctl start limpet-backup').finally(() => old.run('rm /run/writing'));
    await writing;
    const journal = await old.run('journalctl --sync\njournalctl -o cat');
    expect(journal.match(/: stored a complete snapshot/g)).toHaveLength(3);
    expect(journal).not.toContain(password);
    expect(await old.run('find /var/lib/shop ! -user shop\nls /var/lib/limpet-backup')).toBe('last');
    expect(await old.run('cd / && limpet status')).toMatch(/memory +backup\n(?:.* ago\n?){3}$/);
  });

  test('unpacks a snapshot that has neither old releases nor caches nor sessions', async () => {
    await old.run(nextBlock());
    const state = '~/restored/var/lib/shop';
    expect(await old.run(`stat -c %a ~/restored\ncat ${state}/shared/uploads/a`)).toBe('700\nbytes');
    expect(await old.run(`ls ${state}/releases`)).toBe(await old.run('basename $(readlink /var/lib/shop/current)'));
    const names = await old.run(`cd ${state}\nfind . shared limpet -maxdepth 1`);
    expect(names).not.toMatch(/\.npm|previous|sessions|cluster\.json|shop\.db-/);
    expect(await old.refusal('limpet restore shop --to ~/restored')).toContain('is not an empty folder');
  });
});

describe('a fresh server', () => {
  beforeAll(async () => {
    await carryOver('home/vault/limpet', '/srv/work', '/srv/push-key', 'root/jar');
    cpSync(
      old.pathOf('/usr/local/share/ca-certificates/pebble.crt'),
      fresh.pathOf('/usr/local/share/ca-certificates/old.crt'),
    );
    await fresh.run('chown -R vault: ~vault\nupdate-ca-certificates');
  });

  test('refuses a wrong password, and names the programs that it lacks', async () => {
    const restore = `limpet restore --all --from ${repository}`;
    expect(await fresh.refusal(restore)).toContain('needs its password: set RESTIC_PASSWORD');
    expect(await fresh.refusal(`RESTIC_PASSWORD=wrong ${restore}`)).toContain(
      `the password does not open ${repository}`,
    );
    expect(await fresh.refusal(`RESTIC_PASSWORD=${password} ${restore}`)).toMatch(
      /apt-get install certbot haproxy git/,
    );
    await fresh.run('! getent passwd shop\ntest ! -e /etc/limpet');
  });

  test('gets all sites back with one command, with every acknowledged write', async () => {
    const output = await fresh.run(`export RESTIC_PASSWORD=${password}\n${nextBlock()}`);
    // That warning depends on the machine's limit of open files.
    expect(output).not.toMatch(/warning(?!: the front holds only)|stays as it is/);
    expect(output).toContain('stays stopped until you have loaded /var/lib/wiki/restored-dumps/wiki.sql');
    expect(output).toContain('docs is in maintenance mode');
    expect(output).toContain('\n  limpet undrain mail --service shop\n');
    expect(await fresh.run('restic version')).not.toContain('0.14');

    const rows = (await curl(fresh, 'shop', '/rows')).split(' ');
    expect(rows.slice(0, acknowledged.length)).toEqual(acknowledged);
    expect(rows).toEqual(rows.map((_, at) => String(at + 1)));
    expect([
      await curl(fresh, 'shop'),
      await curl(fresh, 'shop', '/uploads/a'),
      await curl(fresh, 'shop', '/secret'),
    ]).toEqual(['first 1', 'bytes', 'private']);
    expect(await fresh.run('limpet run --service shop printenv OWN')).toBe('setting');
    expect(await fresh.run('curl -s -o /dev/null -w %{http_code} https://docs.localhost/')).toBe('503');
    await fresh.run('limpet maintenance off --service docs');
    expect(await curl(fresh, 'docs')).toBe('manual');
  });

  test('has given the files to the new users, and keeps all others out', async () => {
    expect(await fresh.run('id -u shop')).not.toBe(await old.run('id -u shop'));
    const strange = (name: string): string =>
      `find /srv/${name} /var/lib/${name} /etc/limpet/${name}.https ! -user root ! -user ${name} -o ! -group root ! -group ${name}`;
    expect(await fresh.run(['shop', 'wiki', 'docs'].map(strange).join('\n'))).toBe('');
    const readersOf = (file: string): Promise<string> =>
      fresh.run(
        `for user in a b c d shop wiki docs; do ! runuser -u $user -- test -r ${file} || echo $user; done | xargs`,
      );
    expect(await Promise.all(['/srv/shop/.env', '/srv/wiki/.env', '/srv/shop/app.mjs'].map(readersOf))).toEqual([
      'shop',
      'wiki',
      'a b c d shop',
    ]);
  });

  test('starts neither the jobs, nor the site with a dump, nor backups, even after a reboot', async () => {
    await fresh.reboot();
    expect(await curl(fresh, 'shop')).toBe('first 2');
    expect(await readJobs(fresh)).toMatchObject([{ id: 'mail', state: 'drained' }]);
    expect((await fresh.attempt('systemctl is-active wiki limpet-backup.timer')).stdout).toBe('inactive\ninactive\n');
    await fresh.run('limpet undrain mail --service shop');
    await expect.poll(() => readJobs(fresh)).toMatchObject([{ state: 'running' }]);
  });

  test('serves the site with a dump once that is loaded', async () => {
    await fresh.run(`${addDatabase}\n${nextBlock()}`);
    expect([await curl(fresh, 'wiki'), await fresh.run('systemctl is-enabled wiki'), blocks]).toEqual([
      '/home',
      'enabled',
      [],
    ]);
  });

  test('takes a push with the old key', async () => {
    expect(await push(fresh, 'second')).not.toMatch(/warning|Nothing was deployed/);
    expect([await curl(fresh, 'shop'), await put(fresh, 'shop', '/rows/new')]).toEqual(['second 3', 'saved']);
  });

  test('joins the repository under an id of its own, and does not guess between the servers', async () => {
    await fresh.run(`RESTIC_PASSWORD=${password} limpet backup setup ${repository}`);
    const { snapshots } = JSON.parse(await fresh.run('limpet backup list --json --service shop'));
    const servers = Map.groupBy(snapshots, ({ server }: { server: string }) => server);
    expect([...servers.values()].map(({ length }) => length)).toEqual([3, 1]);
    const refusal = await fresh.refusal(`limpet restore shop --to ~/shop --from ${repository}`);
    expect(refusal.match(/(?<=--server )\w+/g)).toEqual([...servers.keys()]);
  });
});

describe('a restore over a running service', () => {
  test('needs --replace, keeps the present data, and brings back the sessions of a stopped service', async () => {
    expect(await curl(old, 'shop')).toBe('first 2');
    await old.run('systemctl stop shop\nlimpet backup --service shop\nsystemctl start shop');
    await put(old, 'shop', '/uploads/later');
    expect(await old.refusal('limpet restore shop')).toContain('add --replace');
    expect(await curl(old, 'shop', '/uploads/later')).toBe('bytes');

    // As on a new server, certbot has neither an account nor the certificate.
    await old.run('cd /etc/letsencrypt\nrm -r accounts {live,archive}/limpet-shop renewal/limpet-shop.conf');
    await old.run('limpet restore shop --replace --start-jobs');
    expect(await old.run('ls /var/lib/shop/shared/uploads\nls /var/lib/shop.before-restore-*/shared/uploads')).toBe(
      'a\na\nlater',
    );
    expect([await curl(old, 'shop'), await curl(old, 'wiki')]).toEqual(['first 3', '/home']);
    await expect.poll(() => readJobs(old)).toMatchObject([{ state: 'running' }]);
  });

  test.each([
    ['the restored account', old, async () => {}],
    [
      'the account that the new server had',
      fresh,
      async () => {
        await fresh.run(
          'rm -r /etc/letsencrypt/{accounts,live/limpet-shop,archive/limpet-shop,renewal/limpet-shop.conf}',
        );
        await startAuthority(fresh);
        await fresh.run(`${acceptTerms}\nlimpet restore shop --replace`);
      },
    ],
  ])('renews the certificate with %s', async (_, host, before) => {
    await before();
    const readPair = (): Promise<string> => host.run('cat /etc/limpet/shop.https/site.pem');
    const restored = await readPair();
    await host.run('certbot renew -n --force-renewal --cert-name limpet-shop');
    expect(await readPair()).not.toBe(restored);
  });
});
