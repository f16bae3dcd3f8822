import { copyFileSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandBlocks } from '../../support/docs/page-commands.ts';
import { ranElsewhere } from '../../support/docs/page-commands-elsewhere.ts';
import { acceptTerms, countOrders, outside, startAuthority } from './authority.ts';
import { debian13, TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Several apps on one machine, and the front of their sites. The tests go on from each other. */

const host = new TestHost();
const outside6 = '2001:db8::1';
const names = ['shop', 'wiki', 'blog', 'docs', 'stats', 'news'];
const manual = commandBlocks.find(({ heading }) => heading === 'Add more apps')?.commands ?? [];
const [installHaproxy = '', installWiki = '', ...laterSteps] = manual.map((line) => line.replace('.example', '.test'));
const own = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8');

const curl = (words: string, on = host): Promise<string> => on.run(`curl -sS -m 60 ${words}`);
const visitors = (words: string): Promise<string> =>
  host.run(`NODE_EXTRA_CA_CERTS=/usr/local/share/ca-certificates/pebble.crt node /srv/visitors.mjs ${words}`);
const install = (name: string, words = ''): string => `cd /srv/${name}\nnpx limpet service install ${words}`;
const pidOf = (unit: string): Promise<string> => host.run(`systemctl show --value -p MainPID ${unit}`);
const readList = async (): Promise<readonly Record<string, unknown>[]> =>
  JSON.parse(await host.run('cd /\nlimpet status --json')).services;
const countReloads = async (): Promise<number> =>
  Number(
    await host.run('journalctl --sync\njournalctl -u limpet-front -o cat | { grep -c "^Reloading limpet" || true; }'),
  );
const innerPortOf = async (name: string): Promise<number> =>
  Number(await host.run(`sed -n '0,/^ListenStream=.*:/s///p' /etc/systemd/system/${name}.socket`));

let visits = 0;
async function expectSession(): Promise<void> {
  expect(await curl('-b ~/shop.jar -c ~/shop.jar https://shop.test/')).toBe(`visit ${++visits}`);
}

async function addNames(on: TestHost): Promise<void> {
  const all = [...names, 'www.wiki'].map((name) => `${name}.test`).join(' ');
  on.write('/etc/hosts', `127.0.0.1 localhost host\n${outside} ${all}\n${outside6} ${all}\n`);
  await on.run(`ip address add ${outside} dev lo\nip address add ${outside6} dev lo`);
}

beforeAll(async () => {
  await host.boot();
  await addNames(host);
  host.write('/srv/visitors.mjs', own('visitors.mjs'));
  for (const name of names) host.write(`/srv/${name}/app.mjs`, own('site.mjs'));
  await host.run(
    [
      `echo {} >package.json\nnpm install ./${tarballName} express express-session`,
      `for name in ${names.slice(1).join(' ')}; do cp -a node_modules package*.json ${tarballName} /srv/$name; done`,
      'apt-get install -y certbot gunicorn php-cli python3-django python3-whitenoise',
    ].join('\n'),
  );
  await startAuthority(host);
  await host.run(acceptTerms);
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('services without a front', () => {
  test("an app that names its file in its configuration gets a service and ports of its own, beside a stopped one's", async () => {
    await host.run(`${install('shop', 'app.mjs --adopt-sessions on')}\nsystemctl stop shop`);
    const record = await host.run('cat /etc/limpet/shop.service.json');
    expect(await host.refusal('cd /srv/news\nlimpet service uninstall')).toContain('not created such a service');
    expect(await host.refusal('cd /srv/news\nlimpet service install --idle 1h', 2)).toContain('needs a file');
    await host.run(
      'systemctl start shop\nmkdir -p config /srv/node_modules/limpet\necho {} >config/limpet.config.yaml',
    );
    // The service's own folders, and the root of its workspace, are no other app.
    for (const folder of ['/srv/shop/config', '/srv']) await host.run(`cd ${folder}\nlimpet status`);
    expect(await host.refusal('cd /srv/news\nlimpet stop')).toContain('--service shop');
    await host.run('rm -r config /srv/node_modules\nsystemctl stop shop');
    host.write('/srv/news/limpet.config.yaml', 'app: app.mjs\n');
    expect(await host.run(install('news', '--idle 1h'))).toContain('--port 8081 and --admin-port 9091');
    expect(await curl('http://127.0.0.1:8081/name')).toBe('news');
    expect(await host.run('cat /etc/limpet/shop.service.json')).toBe(record);
  });

  test('a chosen port stays until the configuration file gives one', async () => {
    host.write('/srv/news/limpet.config.yaml', 'app: app.mjs\nport: 8080\n');
    expect(await host.refusal(install('news'))).toContain('127.0.0.1:8080 belongs to the service shop');
    host.write('/srv/news/limpet.config.yaml', 'app: app.mjs\nport: 8200\n');
    await host.run('limpet service uninstall --service shop');
    expect(await host.run(install('news', 'app.mjs --drop idle'))).toMatch(
      /serves on 127\.0\.0\.1:8200.*ports {2}--admin-port 9091,/s,
    );
    await host.run(install('shop', 'app.mjs --adopt-sessions on'));
  });

  test('no service gets the Limpet of another', async () => {
    host.write('/srv/bare/app.mjs', own('site.mjs'));
    const said = await host.refusal(`ln -s ../shop/node_modules /srv/bare\n${install('bare', 'app.mjs')}`, 2);
    expect(said).toContain('bare would run the Limpet of the service shop');
  });

  test('a member of a workspace gets the Limpet of its root, which is a service too', async () => {
    host.write('/srv/shop/admin/package.json', '{}');
    host.write('/srv/shop/admin/app.mjs', own('site.mjs'));
    await host.run(install('shop/admin', 'app.mjs --port 8300'));
    expect(await curl('http://127.0.0.1:8300/name')).toBe('admin');
    await host.run('limpet service uninstall --service admin\nrm -r /srv/shop/admin');
  });

  test('the status lists all services, also beside one that hangs, and --service chooses one', async () => {
    expect(await host.run('cd /\nlimpet status')).toMatch(/^news +127\.0\.0\.1:8200 +running +1 +0 +\d+ MiB\nshop /m);
    await host.run(`kill -STOP ${await pidOf('news')}`);
    const list = await readList().finally(async () => host.run(`kill -CONT ${await pidOf('news')}`));
    expect(list).toMatchObject([
      { name: 'news', state: 'hangs', nodes: null },
      { name: 'shop', state: 'running', nodes: { alive: 1, total: 1 }, jobs: 0 },
    ]);
    expect(await host.run('limpet status --service news')).toContain(':8200');
    expect(await host.run('limpet check --service=news')).toContain('/srv/news/app.mjs');
    expect(await host.refusal('limpet restart --service new')).toContain('no service "new", but only news, shop');
    await host.run('limpet service uninstall --service news\nrm /srv/news/limpet.config.yaml');
  });

  test("the manual's command for PHP serves", async () => {
    const page = readFileSync(new URL('../../../docs/other-languages.md', import.meta.url), 'utf8');
    host.write('/srv/news/public/index.php', '<?php echo 6 * 7;');
    await host.run(install('news', `--as-is '${/For PHP, run `(.*?)`/.exec(page)?.[1]}'`));
    expect(await curl('http://127.0.0.1:8081/')).toBe('42');
    await host.run('limpet service uninstall --service news');
  });
});

describe('the second site', () => {
  test('is refused, with the step, while the first cannot move', async () => {
    // If the site is held up for some seconds, the load opens more connections than one address may have.
    await host.run(install('shop', '--domain shop.test --address-connections 2000'));
    await expectSession();
    const orders = await countOrders(host);
    expect(await host.refusal(installWiki)).toContain('apt-get install haproxy');
    await host.run(installHaproxy);
    expect(await host.refusal(install('wiki', 'app.mjs --domain SHOP.test.'))).toContain('the site shop has shop.test');

    host.write('/srv/shop/limpet.config.yaml', 'proxyProtocol: on\ntrustProxy: 10.0.0.1\n');
    expect(await host.refusal(installWiki)).toContain('--proxy-protocol off');
    const filter = '/etc/systemd/system/shop.socket.d/office.conf';
    host.write(filter, '[Socket]\nIPAddressDeny=10.0.0.0/8\n');
    await host.run('systemctl daemon-reload');
    expect(await host.refusal(installWiki)).toContain('you have limited who can reach shop.socket');
    await host.run(`rm ${filter}\nsystemctl daemon-reload`);
    await host.run('rm limpet.config.yaml\nnpm install ../3.0.0.tgz');
    expect(await host.refusal(installWiki)).toContain(
      'its Limpet is too old for the front: install this version in /srv/shop',
    );
    // As on a site that takes pushes, the machine's command stays on the former release.
    const pointCommand = (from: string, to: string): Promise<string> =>
      host.run(
        `sed -i --follow-symlinks '/exec /s,/srv/${from}/,/srv/${to}/,g' /usr/local/bin/limpet /etc/limpet/shop.service.json`,
      );
    await host.run(`mkdir /srv/old\ncp -a node_modules /srv/old\nnpm install ./${tarballName}`);
    await pointCommand('shop', 'old');
    expect(await host.refusal(installWiki)).toContain('/usr/local/bin/limpet is too old');
    await pointCommand('old', 'shop');
    await host.run('systemctl stop shop');
    expect(await host.refusal(installWiki)).toContain('systemctl start shop');
    await host.run('systemctl start shop');
    expect(await countOrders(host)).toBe(orders);
  });

  test('leaves the first alone if it does not start', async () => {
    const pid = await pidOf('shop');
    host.write('/srv/wiki/broken.mjs', 'throw new Error("no database");');
    expect(await host.refusal(install('wiki', 'broken.mjs --domain wiki.test'))).toContain('no database');
    expect(await pidOf('shop')).toBe(pid);
  });

  test('gives the first its ports back if the front does not start', async () => {
    host.write('/etc/systemd/system/limpet-front.service.d/fail.conf', '[Service]\nExecStartPre=/bin/false\n');
    expect(await host.refusal(installWiki)).toMatch(/the front does not accept.*shop serves as before/s);
    await host.run('rm -r /etc/systemd/system/limpet-front.service.d\n! ls /etc/systemd/system/{wiki,limpet-front}.*');
    await expectSession();
  });

  test("warns of the end of sessions that Limpet does not keep, and leaves the first one's job drained by no killed install", async () => {
    await host.run(
      `limpet service install --adopt-sessions off --job 'export: 0 0 29 2 * sleep 1d'\nlimpet restart export`,
    );
    await host.run(
      `cd /srv/wiki\nsystemd-run --unit second --same-dir -p KillMode=process -p StandardOutput=file:/run/said node_modules/.bin/limpet service install app.mjs --domain wiki.test`,
    );
    await host.until("grep 'To abort that run: limpet kill export --service shop' /run/said");
    expect(await host.run('cat /run/said')).toContain('the restart will end those in its memory');
    await host.until('limpet status --json | grep isDrained');
    await host.run('systemctl kill --kill-whom main -s KILL second');
    await host.until('! limpet status --json | grep isDrained');
    await host.run('limpet service install --adopt-sessions on');
    await expectSession();
  });

  test('moves the first behind the front, which runs as haproxy, when its scheduled run has ended', async () => {
    await host.run('limpet restart export');
    const installing = host.run(`${installWiki} | tee /run/said-now`);
    await host.until("grep 'limpet kill export' /run/said-now");
    await host.run('test ! -e /etc/limpet/wiki.service.json\nlimpet kill export');
    expect(await installing).toMatch(/moving shop behind a front.*keeps its sessions/);
    expect(JSON.parse(await host.run('limpet status --json')).jobs).toMatchObject([{ state: 'waiting' }]);
    await host.run('limpet service install --drop-job export');
    await expectSession();
    expect(await curl('https://wiki.test/name')).toBe('wiki');
    expect(await host.run('ps -o user= -C haproxy | sort -u')).toBe('haproxy');
    expect(
      await host.run('systemd-analyze verify limpet-front.service 2>&1\ndpkg --verify haproxy | grep /etc || true'),
    ).toBe('');
  });

  test("is followed by the manual's other sites", async () => {
    expect(Object.keys(ranElsewhere).filter((one) => ranElsewhere[one]?.includes('service/sites'))).toEqual(manual);
    const settings = `ALLOWED_HOSTS = ['*']\nSTATIC_ROOT = 'static'\nMIDDLEWARE.insert(1, 'whitenoise.middleware.WhiteNoiseMiddleware')\n`;
    host.write('/srv/blog/more.py', `${settings}DEBUG = False\n`);
    await host.run('cd /srv/blog\ndjango-admin startproject blog .\ncat more.py >>blog/settings.py');
    await host.run('cd /srv/blog\npython3 manage.py collectstatic --noinput --ignore vendor');
    host.write('/srv/docs/public/index.html', 'a page');
    await host.run('systemd-run -E PORT=3000 --working-directory /srv/stats node app.mjs');
    expect(await host.run(laterSteps.join('\n'))).toMatch(/^stats +https:\/\/stats\.test\/ +running/m);
    expect(await curl('https://blog.test/static/admin/css/base.css')).toContain('DJANGO Admin styles');
    expect([await curl('https://docs.test/'), await curl('https://stats.test/name')]).toEqual(['a page', 'stats']);
    await host.run('limpet service uninstall --service docs');
  });
});

describe('behind the front', () => {
  test.each([
    ['-4', outside],
    ['-6', outside6],
  ])('the app sees its visitor of curl %s, and none of its claims', async (family, ip) => {
    const claims = '-H "X-Forwarded-For: 10.9.9.9" -H "X-Forwarded-User: ann" -H "X-Real-IP: 10.9.9.9"';
    for (const version of ['2', '1.1']) {
      const seen = await curl(
        `${family} --http${version} ${claims} -w ' %{local_port} %{http_version}' https://wiki.test/visitor`,
      );
      const [json = '', port, spoken] = seen.split(' ');
      expect([JSON.parse(json), spoken]).toEqual([{ ip, realIp: ip, port: Number(port), protocol: 'https' }, version]);
    }
    expect(await curl(`${family} -w '%{redirect_url}' 'http://wiki.test/a?b'`)).toBe('https://wiki.test/a?b');
  });

  test("the app calls itself, and a program with the front's address gets no trust", async () => {
    expect(await curl('https://wiki.test/self')).toBe('wiki');
    const seen = JSON.parse(await visitors(`claim wiki.test ${await innerPortOf('wiki')}`));
    expect([seen.ip, seen.user]).toEqual(['127.0.0.80', undefined]);
  });

  test('each spelling of a name finds its site, and no Host finds another', async () => {
    for (const words of ['named wiki.test wiki.test.', 'named wiki.test WIKI.test', 'split wiki.test'])
      expect(await visitors(words)).toBe('wiki');
    const status = (words: string): Promise<string> => curl(`-o /dev/null -w '%{http_code} %{redirect_url}' ${words}`);
    expect(await status('-H "Host: shop.test" https://wiki.test/name')).toBe('404');
    expect(await status(`-k -H "Host: wiki.test" https://${outside}/name`)).toBe('404');
    expect(await status(`http://${outside}/`)).toBe(`308 https://${outside}/`);
    expect(await curl('-k https://127.0.0.1/name')).toBe('shop');
  });

  test("no user can take a stopped site's port, and no service the front's", async () => {
    await host.run('systemctl stop wiki');
    const listen = `runuser -u shop -- node -e "net.createServer().listen(${await innerPortOf('wiki')}, '127.0.0.1')"`;
    expect(await host.refusal(listen)).toContain('EACCES');
    expect(await host.refusal(install('news', 'app.mjs --port 80'))).toContain('belongs to the front');
    await host.run('systemctl start wiki');
  });

  test('an address may keep 256 greetings or heads waiting, and not for ever', async () => {
    expect(await visitors('drip wiki.test 443 300')).toBe('256');
    expect(await visitors('drip wiki.test 80 300')).toBe('256');
  });

  test("a site's crowd leaves room for the others, and its slow reader is not cut", async () => {
    // The limit stays for the later tests, so it is above the 500 connections that load.mjs may open on a busy machine.
    await host.run(install('wiki', '--connections 600 --address-connections 2000 --send-timeout 3s'));
    const count = `ss -Htn state established dport = ${await innerPortOf('wiki')} | wc -l`;
    const [admitted, other, passed] = (
      await visitors(`crowd wiki.test 650 'curl -sS https://shop.test/name; echo; ${count}'`)
    ).split(/\s/);
    expect([admitted, other, passed]).toEqual(['600', 'shop', '600']);
    expect(await visitors('slow wiki.test 20')).toBe('40');
  });

  test('a site that hangs gets no more connections than its cap', async () => {
    const signal = (name: string): string => `systemctl kill -s ${name} wiki`;
    const count = `ss -Htn state established dport = ${await innerPortOf('wiki')} | wc -l`;
    await host.run(signal('STOP'));
    const seen = await visitors(`queue wiki.test 900 200 'curl -sS https://shop.test/name; echo; ${count}'`).finally(
      () => host.run(signal('CONT')),
    );
    expect(seen).toBe('shop\n700');
    await host.until('curl -fsS https://wiki.test/name');
  });

  test('the life of one site cuts no connection of the others', async () => {
    const others = ['shop', 'wiki'];
    for (const name of others) await host.run(`systemd-run --unit hold-${name} curl -sSN https://${name}.test/events`);
    for (const name of others) await host.until(`journalctl -u hold-${name} | grep 'data: open'`);
    const serial = 'openssl s_client -connect news.test:443 </dev/null 2>/dev/null | openssl x509 -noout -serial';
    const live = async (): Promise<void> => {
      await host.run(`${install('news', 'app.mjs --domain news.test')}\nsystemctl restart news`);
      await host.run('systemctl kill -s KILL news');
      await host.until('curl -fsS https://news.test/name\nsystemctl is-active news');
      await host.run('limpet upgrade --service news');
      const before = await host.run(serial);
      await host.run('certbot renew --cert-name limpet-news --force-renewal');
      await host.until(`[ "$(${serial})" != ${before} ]`);
      await host.run('limpet service uninstall --service news');
    };
    const reloads = await countReloads();
    await host.underLoad('https://shop.test/', () => host.underLoad('https://wiki.test/', live));
    expect(await countReloads()).toBe(reloads + 3);
    for (const name of others) await host.run(`systemctl is-active hold-${name}\nsystemctl stop hold-${name}`);
  });

  test('a site gets a further name, and the moved and the lent certificate renew', async () => {
    await host.run(install('wiki', '--domain www.wiki.test'));
    expect(await curl('https://www.wiki.test/name')).toBe('wiki');
    await host.run('systemctl stop shop\ncertbot renew --cert-name limpet-wiki --force-renewal\nsystemctl start shop');
    await host.run('certbot renew --cert-name limpet-shop --force-renewal');
  });

  test('a site redirects a name, sends HSTS, and is shown with its domain', async () => {
    await host.run(
      install('wiki', "--redirect-from www.wiki.test --response-header 'Strict-Transport-Security: max-age=60'"),
    );
    const head = await curl("-i 'https://www.wiki.test/name?a=1'");
    expect(head).toMatch(/^location: https:\/\/wiki\.test\/name\?a=1\s*$/im);
    expect(await curl('-i https://wiki.test/name')).toMatch(/^strict-transport-security: max-age=60/im);
    expect(await host.run('limpet status --service wiki')).toMatch(/^app https:\/\/wiki\.test\s/);
    expect(await host.run('limpet canary link --to home --service wiki')).toMatch(/^https:\/\/wiki\.test\//);
    await host.run('systemctl stop wiki.socket wiki');
    expect(await host.refusal('limpet status --service wiki')).toContain('systemctl start wiki');
    await host.run('systemctl start wiki');
  });

  test('a record that cannot be read stops each change of the front', async () => {
    await host.run('cp /etc/limpet/blog.service.json ~\necho { >/etc/limpet/blog.service.json');
    for (const command of [install('wiki'), 'limpet service uninstall --service wiki', 'limpet upgrade --service wiki'])
      expect(await host.refusal(command)).toContain('/etc/limpet/blog.service.json cannot be read');
    await host.run('mv ~/blog.service.json /etc/limpet\ncurl -fsS https://blog.test/admin/');
  });

  test('the front starts after a failure and at boot, and the status says when it is down', async () => {
    await host.run('systemctl kill -s KILL limpet-front');
    await host.until('curl -fsS https://wiki.test/name');
    await host.run('systemctl stop limpet-front');
    expect(await host.run('limpet status')).toContain('warning: the front is down');
    expect(await readList()).toContainEqual(
      expect.objectContaining({ name: 'wiki', warning: expect.stringContaining('the front is down') }),
    );
    await host.reboot();
    await addNames(host);
    await expectSession();
  });

  test('a reboot lets a running request finish', async () => {
    // The client has no order against the site, and ignores the signal of the shutdown.
    const client = `trap "" TERM; curl -sSN https://shop.test/slow >/srv/slow`;
    await host.run(`systemd-run --unit slow sh -c '${client}'`);
    await host.until('grep begun /srv/slow');
    await host.reboot();
    await addNames(host);
    expect(await host.run('cat /srv/slow')).toBe('begun and ended');
  });
});

describe('a new machine with Debian 13', () => {
  const fresh = new TestHost();
  afterAll(() => fresh.remove(), setupMs);

  test(
    'gets the sites and the front back from their backups, and loses the front with its last site',
    async () => {
      const backUp = (name: string): string =>
        `systemctl stop ${name}\ntar -czf ~/${name}.tar.gz /srv/${name} /var/lib/${name} /etc/limpet/${name}.*`;
      await Promise.all([fresh.boot(debian13), host.run(`${backUp('shop')}\n${backUp('wiki')}`)]);
      for (const file of [
        'root/shop.tar.gz',
        'root/wiki.tar.gz',
        'root/shop.jar',
        '/usr/local/share/ca-certificates/pebble.crt',
      ])
        copyFileSync(host.pathOf(file), fresh.pathOf(file));
      await addNames(fresh);
      await fresh.run('update-ca-certificates\napt-get install -y certbot haproxy');
      for (const name of ['wiki', 'shop'])
        await fresh.run(
          `useradd --system -d /var/lib/${name} ${name}\ntar -xzf ~/${name}.tar.gz -C /\n${install(name)}\ncurl -fsS https://${name}.test/name`,
        );
      expect(await curl('-b ~/shop.jar https://shop.test/', fresh)).toBe(`visit ${visits + 1}`);
      expect(await curl('-k https://127.0.0.1/name', fresh)).toBe('shop');
      expect(await curl(`-6 -w '%{redirect_url}' http://wiki.test/`, fresh)).toBe('https://wiki.test/');

      await fresh.run('limpet service uninstall --service shop');
      expect(await curl('-k https://127.0.0.1/name', fresh)).toBe('wiki');
      await fresh.run(install('wiki', '--drop-domain wiki.test,www.wiki.test'));
      await fresh.run('! ls /etc/systemd/system/limpet-front.service\n[ -z "$(ss -Hltn sport = 443)" ]');
    },
    setupMs,
  );
});
