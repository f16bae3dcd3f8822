import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { acceptTerms, countOrders, outside, renew, servedSerial, startAuthority } from './authority.ts';
import { debian13, TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* The life of a site with --domain. Only one service can have port 80, so the tests go on from each other. */

const host = new TestHost();
const site = appAt(host, '/srv/site', 80);
const [pair, hook] = ['/etc/limpet/site.https/site.pem', '/etc/letsencrypt/renewal-hooks/deploy/limpet-site'];
const curl = 'curl -fsS -m 60 -b ~/site.jar -c ~/site.jar';
const install = (flags = ''): Promise<string> => site.run(`npx limpet service install ${flags}`);
const refusal = (flags: string, exitCode?: number): Promise<string> =>
  site.refusal(`npx limpet service install ${flags}`, exitCode);
const readNames = async (): Promise<readonly string[]> =>
  (await host.run(`openssl x509 -noout -ext subjectAltName -in ${pair}`)).match(/(?<=DNS:)[\w.]+/g)?.sort() ?? [];
const listenAt = (address: string, port: number): Promise<string> =>
  host
    .run(`systemd-run --collect --unit other python3 -m http.server -d /var/www/html -b ${address} ${port}`)
    .then(() => host.until(`curl -sS http://${address}:${port}/`));

let visits = 0;
async function expectSession(url = 'https://site.test/', on = host): Promise<void> {
  expect(await on.run(`${curl} ${url}`)).toMatch(new RegExp(`^\\w+ ${++visits}$`));
}

beforeAll(async () => {
  await host.boot();
  const names = `${outside} site.test www.site.test mail.test\n::1 site.test\n192.0.2.2 far.test\n198.51.100.2 parked.test`;
  host.write('/etc/hosts', `127.0.0.1 localhost host\n${names}\n`);
  await host.run(`ip address add ${outside} dev lo\nmkdir -p /var/www/html\napt-get install -y git`);
  await site.create();
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('before the first certificate', () => {
  const first = 'app.mjs --adopt-sessions on --domain site.test';

  test('--print shows the ports, the flags and the hook, to any user', async () => {
    const output = await site.run(`runuser -u nobody -- node_modules/.bin/limpet service install ${first} --print`);
    expect(output).toContain('ListenStream=[::]:443\nListenStream=[::]:80\nBindIPv6Only=both');
    expect(output).toMatch(/^ExecStart=.* --server-names=site\.test .* --http2=true$/m);
    expect(output).toContain(`==> ${hook} <==`);
  });

  test('a missing certbot is named, and the plain site on port 80 goes on', async () => {
    await install('app.mjs --adopt-sessions on --host 0.0.0.0 --port 80');
    expect(await refusal(first)).toContain('apt-get install certbot');
    await expectSession('http://site.test/');
    await host.run('apt-get install -y certbot');
    await startAuthority(host);
  });

  test('no mistake reaches the authority or stops the site, and a typo is named before a taken port', async () => {
    const readPid = (): Promise<string> => host.run('systemctl show --value -p MainPID site');
    const pid = await readPid();
    await listenAt('127.0.0.1', 443);
    expect(await refusal("--domain '*.site.test'", 2)).toContain('wildcard');
    expect(await refusal('--domain site.test --domain ww.site.test')).toMatch(
      /^limpet: ww\.site\.test has no address[^\n]*\n$/,
    );
    expect(await refusal('--domain site.test')).toContain('run: certbot register');
    expect(await host.run('find /etc/letsencrypt -name regr.json')).toBe('');
    expect([await readPid(), await countOrders(host)]).toEqual([pid, 0]);
  });

  test('certbot asks for the terms on a terminal, where nothing overwrites its question', async () => {
    const answer = (letter: string) =>
      host.attempt(
        `cd /srv/site\nrm -f /run/tty\n{ until grep -qs '(Y)es' /run/tty; do sleep 0.2; done; sleep 3; echo ${letter}; } | TERM=xterm script -qefc 'node_modules/.bin/limpet service install --domain site.test' /run/tty`,
      );
    await host.run('echo register-unsafely-without-email = true >>/etc/letsencrypt/cli.ini');
    expect((await answer('N')).stdout).toMatch(/certbot\s+register/);
    expect(await host.run('find /etc/letsencrypt -name regr.json')).toBe('');
    const { stdout } = await answer('Y');
    expect(stdout.slice(stdout.indexOf('Terms of Service'))).not.toContain('\x1b[K');
    expect(stdout).toMatch(/Account registered.*another program listens on \[::]:443: stop and disable it/s);
    await host.run('systemctl stop other');
    await expectSession('http://site.test/');
  });

  test('a silent address is only a warning, and the site is back after the order has failed', async () => {
    const { stdout, stderr } = await host.attempt('cd /srv/site\nnpx limpet service install --domain far.test');
    expect(stdout).toContain('warning: this machine gets no response from port 80 of far.test (192.0.2.2)');
    expect(stderr).toMatch(/certbot could not get a certificate for far\.test.*site serves as before/s);
    await expectSession('http://site.test/');
  });

  test('an install that fails later keeps its certificate, and leaves no renewal that fails', async () => {
    // The certificate of a mail server, which another server on port 80 has proved.
    await host.run('systemctl stop site');
    await listenAt('0.0.0.0', 80);
    await host.run('certbot certonly -n --webroot -w /var/www/html -d mail.test\nsystemctl stop other');
    await site.run('echo \'throw new Error("no database")\' >broken.mjs');
    expect(await refusal('broken.mjs --adopt-sessions on --domain site.test')).toMatch(
      /no database.*certbot keeps the new certificate limpet-site/s,
    );
    await host.run(
      `grep -x 'autorenew = False' /etc/letsencrypt/renewal/limpet-site.conf\ntest ! -e ${hook} -a ! -e ${pair}`,
    );
  });
});

describe('with --domain', () => {
  test('the install orders nothing again, and serves HTTP/2 on IPv4 and IPv6', async () => {
    const mail = 'cd /etc/letsencrypt\nls -ln --full-time {live,archive}/mail.test renewal/mail.test.conf';
    const before = [await countOrders(host), await host.run(mail)];
    const output = await install(
      'app.mjs --nodes 2 --balancers 2 --writable uploads --domain Site.Test. --drop adopt-sessions',
    );
    expect(output).toContain('site serves on https://site.test/, and starts at boot');
    expect(output).toContain('backup /etc/limpet/site.https /etc/limpet/site.service.json');
    expect([await countOrders(host), await host.run(mail)]).toEqual(before);
    for (const family of ['-4', '-6']) {
      const shown = `-o /dev/null -w '%{http_version} %{url_effective}'`;
      expect(await host.run(`curl -fsSL ${family} ${shown} http://site.test/secret`)).toBe(
        '2 https://site.test/secret',
      );
    }
    await expectSession();
    const foreign = `--connect-to ::${outside}: -H 'Host: other.test' -o /dev/null -w '%{http_code}'`;
    expect(await host.run(`curl -sS ${foreign} https://site.test/secret`)).toBe('404');
    expect(await host.run('curl -fsS http://localhost:443/secret')).toBe('private');
  });

  test("it warns of another certificate's renewal, until the command that it prints has mended that", async () => {
    const [, command = ''] =
      /warning: the renewal of the certificate mail\.test .* run: (.*)/.exec(await install()) ?? [];
    const before = await host.run(`sha256sum ${pair}`);
    await host.run(command);
    expect(await host.run(`sha256sum ${pair}`)).toBe(before);
    expect(await install()).not.toContain('warning');
  });

  test('it finds the certbot of the snap, and warns if no timer runs', async () => {
    await host.run('mkdir -p /snap/bin\nmv /usr/bin/certbot /snap/bin\nsystemctl disable --now certbot.timer');
    const output = await install('--domain www.site.test');
    const [, command = ''] = /warning: no timer will renew .* run: (.*)/.exec(output) ?? [];
    await host.run(`mv /snap/bin/certbot /usr/bin\n${command}`);
    expect(output).toContain('serves on https://site.test/ and https://www.site.test/');
    expect(await readNames()).toEqual(['site.test', 'www.site.test']);
    await host.run('curl -fsS https://www.site.test/secret');
  });

  test('later installs remember the names, and order nothing', async () => {
    const before = [await countOrders(host), await host.run(servedSerial)];
    const output = await install('app.mjs --nodes 2 --balancers 2 --session-sync 1s --keep-old 0s');
    expect(output).toContain('serves on https://site.test/ and https://www.site.test/');
    expect(output).not.toContain('warning');
    expect(await refusal('--port 8443', 2)).toContain('sets --port itself');
    expect([await countOrders(host), await host.run(servedSerial)]).toEqual(before);
  });

  test('a name that has lost its address is named with its remedy, and the site goes on', async () => {
    await host.run('cp /etc/hosts /run/hosts\nsed "s/ www.site.test//" /run/hosts >/etc/hosts');
    const output = await install().finally(() => host.run('cp /run/hosts /etc/hosts'));
    expect(output).toMatch(
      /warning: the certificate cannot be renewed for any name, because www.site.test has no address.*--drop-domain www.site.test/,
    );
    await expectSession();
  });

  test('a name that leads to another server costs no order', async () => {
    const orders = await countOrders(host);
    // The service has port 80 of every address, so the other server gets a network of its own.
    await host.run(
      [
        'ip netns add parked\nip link add near type veth peer name far netns parked',
        'ip address add 198.51.100.1/24 dev near\nip link set near up',
        'ip -n parked address add 198.51.100.2/24 dev far\nip -n parked link set far up',
        'systemd-run --collect --unit other -p NetworkNamespacePath=/run/netns/parked python3 -m http.server -d /var/www/html 80',
      ].join('\n'),
    );
    await host.until('curl -fsS http://parked.test/');
    expect(await refusal('--domain parked.test')).toContain('another server responds on port 80 of parked.test');
    await host.run('systemctl stop other');
    expect(await countOrders(host)).toBe(orders);
  });

  test('a renewal reaches both balancers, with no restart and no failed request', async () => {
    const processes = 'pgrep -u site';
    const before = await host.run(processes);
    await host.underLoad('https://site.test/', () => renew(host, 'site'));
    expect(await host.run(processes)).toBe(before);
  });

  test("the service's user reads only its own key, and can change nothing that the hook uses", async () => {
    const find = (conditions: string): Promise<string> =>
      host.run(`find /etc/letsencrypt /etc/limpet ${conditions} \\; -print`);
    expect(await find("-type f -exec runuser -u site -- grep -qs 'PRIVATE KEY' {}")).toBe(pair);
    expect(await find('-exec runuser -u site -- test -w {}')).toBe('');
    expect(await host.run('find /etc/letsencrypt /etc/limpet ! -user root')).toBe(pair);
    await host.run(`! runuser -u nobody -- test -r ${pair}`);
  });

  test('a failed install puts the certificate back, and a dropped name leaves the certificate', async () => {
    await site.refusal(
      'npx limpet service install broken.mjs --nodes 2 --balancers 2 --session-sync 1s --keep-old 0s --drop-domain www.site.test',
    );
    expect(await readNames()).toEqual(['site.test', 'www.site.test']);
    await install('--drop-domain www.site.test');
    expect(await readNames()).toEqual(['site.test']);
    await expectSession();
  });

  test('--redirect-from adds a name to the certificate and redirects it, until --drop-domain', async () => {
    expect(await install('--redirect-from www.site.test')).toContain('serves on https://site.test/,');
    expect(await readNames()).toEqual(['site.test', 'www.site.test']);
    const shown = "-o /dev/null -w '%{url_effective}'";
    expect(await host.run(`curl -fsSL ${shown} 'http://www.site.test/secret?a=1'`)).toBe(
      'https://site.test/secret?a=1',
    );
    await host.run('certbot renew --cert-name limpet-site --force-renewal');
    await install('--drop-domain www.site.test');
    expect(await readNames()).toEqual(['site.test']);
    await expectSession();
  });

  test('a push passes its test', async () => {
    await install("--git --test 'curl -fsS $BASE_URL/secret'");
    expect(await site.push("sed -i 's/visit /second /' app.mjs")).toContain('has passed its test');
    expect(await host.run(`${curl} https://site.test/`)).toBe(`second ${++visits}`);
  });
});

describe('a restored site, on Debian 13', () => {
  const fresh = new TestHost();
  beforeAll(() => fresh.boot(debian13), setupMs);
  afterAll(() => fresh.remove(), setupMs);
  const restored = appAt(fresh, '/srv/site', 80);

  test('serves before its name has moved, and warns', async () => {
    const [, paths] = /^ {2}backup (.*)/m.exec(await install()) ?? [];
    await host.run(`systemctl stop site\ntar -czf ~/site.tar.gz ${paths}\nsystemctl start site`);
    const files = ['site.tar.gz', 'site.jar'].map((file) => join('root', file));
    for (const file of files) copyFileSync(host.pathOf(file), fresh.pathOf(file));
    copyFileSync(host.pathOf('/usr/local/share/ca-certificates/pebble.crt'), fresh.pathOf('/srv/old.crt'));
    await fresh.run('apt-get install -y git certbot\ntar -xzf ~/site.tar.gz -C /');
    const output = await restored.run('npx limpet service install');
    expect(output).toMatch(
      /warning: site serves the certificate that it has, but its renewal is not set up.*no address/s,
    );
    expect(await fresh.run(`${curl} --cacert /srv/old.crt --resolve site.test:443:127.0.0.1 https://site.test/`)).toBe(
      `second ${visits + 1}`,
    );
  });

  test('gets its renewal with the next install', async () => {
    await startAuthority(fresh);
    await fresh.run('echo 127.0.0.1 site.test >>/etc/hosts');
    expect(await restored.run('limpet service install')).toContain('run: certbot register');
    expect(await restored.run(`${acceptTerms}\nlimpet service install`)).not.toContain('warning');
    await fresh.until('curl -fsS https://site.test/secret');
    await renew(fresh, 'site');
    expect(await fresh.run(`${curl} https://site.test/`)).toBe(`second ${visits + 2}`);
  });
});

describe('the end of HTTPS', () => {
  /** Even a certificate that is due must cause no attempt. */
  async function expectNoRenewal(name: string): Promise<void> {
    const file = `/etc/letsencrypt/renewal/limpet-${name}.conf`;
    const orders = await countOrders(host);
    await host.run(`sed -i '1i renew_before_expiry = 100 years' ${file}\ncertbot renew -n\nsed -i 1d ${file}`);
    expect(await countOrders(host)).toBe(orders);
    expect(await host.run('ls /etc/letsencrypt/renewal-hooks/deploy')).toBe('');
    await host.run(`test -s /etc/letsencrypt/live/limpet-${name}/privkey.pem`);
  }

  test('comes with the last dropped name', async () => {
    const output = await install('--drop-domain site.test');
    expect(output).toContain('site serves on 127.0.0.1:8080');
    expect(output).toContain('warning: the certificate mail.test was renewed through port 80 of site');
    await expectSession('--connect-to ::127.0.0.1:8080 http://site.test/');
    await expectNoRenewal('site');
  });

  test('comes with the uninstall, here of a service with only an upstream', async () => {
    const front = 'cd /srv/front\nnpx limpet service';
    await host.run('mkdir /srv/front\ncp -a /srv/site/node_modules /srv/front');
    await host.run(`${front} install --upstream a=http://127.0.0.1:8080 --admin-port 9191 --domain www.site.test`);
    expect(await host.run('curl -fsS https://www.site.test/secret')).toBe('private');
    expect(await refusal('--domain site.test')).toContain('apt-get install haproxy');
    expect(await host.run(`${front} uninstall`)).toContain('certbot delete --cert-name limpet-front');
    await expectNoRenewal('front');
  });
});

describe('a running service of 0.10.0 with --domain', () => {
  const kept = appAt(host, '/srv/kept', 80);
  const visit = (): Promise<string> => host.run('curl -fsS -m 60 -b ~/kept.jar -c ~/kept.jar https://site.test/');
  const readNamesOfKept = (): Promise<string> =>
    host.run('openssl x509 -noout -ext subjectAltName -in /etc/limpet/kept.https/site.pem | tail -n 1');
  const readCertificate = async (): Promise<unknown> => [await host.run(servedSerial), await countOrders(host)];

  test('keeps its sessions, its names and its certificate over an upgrade and the next install', async () => {
    await kept.create('/srv/0.10.0.tgz');
    await kept.run(
      'npx limpet service install app.mjs --adopt-sessions on --nodes 1 --admin-port 9194 --domain site.test --domain www.site.test',
    );
    expect(await visit()).toBe('visit 1');
    const certificate = await readCertificate();
    await kept.run(`npm install /srv/shop/${tarballName}\nsystemctl restart kept`);
    const release = await host.until(`node -p "require('/var/lib/kept/limpet/cluster.json').release.version"`);
    expect([`limpet-${release}.tgz`, await visit()]).toEqual([tarballName, 'visit 2']);
    expect(await kept.run('npx limpet service install')).toContain('kept serves on https://site.test/');
    expect([await visit(), await readCertificate()]).toEqual(['visit 3', certificate]);
    expect(await host.run('curl -fsS https://www.site.test/secret')).toBe('private');
  });

  test('gets its renewal, can drop a name, and leaves no hook behind', async () => {
    await renew(host, 'kept');
    await kept.run('npx limpet service install --drop-domain www.site.test');
    expect([await readNamesOfKept(), await visit()]).toEqual(['DNS:site.test', 'visit 4']);
    await kept.run('npx limpet service uninstall');
    expect(await host.run('ls /etc/letsencrypt/renewal-hooks/deploy')).toBe('');
  });
});

describe("a service with a certificate of the owner's", () => {
  const own = appAt(host, '/srv/own', 80);
  const flags = 'app.mjs --adopt-sessions on --nodes 1 --admin-port 9192 --host :: --port 443 --redirect-port 80';
  const live = '/etc/letsencrypt/live/mail.test';

  test("gets advice that keeps renewals working if it names certbot's files", async () => {
    await own.create('/srv/0.9.0.tgz');
    const said = await host.attempt(
      `mkdir /srv/closed\ncd /srv/closed\ncp -a /srv/site/node_modules .\nnpx limpet service install --upstream a=http://127.0.0.1:8080 --port 8443 --admin-port 9193 --tls-cert ${live}/fullchain.pem --tls-key ${live}/privkey.pem`,
    );
    expect(said.stderr).toMatch(/--deploy-hook of certbot.*--domain/);
    expect(said.stderr).not.toContain('move it');
  });

  test('keeps its sessions over an upgrade from 0.9.0', async () => {
    await own.run(`cp ${live}/{fullchain,privkey}.pem .`);
    await own.run(`npx limpet service install ${flags} --tls-cert fullchain.pem --tls-key privkey.pem`);
    const visit = `${curl} https://mail.test/`;
    expect(await host.run(visit)).toBe('visit 1');
    await own.run(`npm install /srv/shop/${tarballName}\nsystemctl restart own`);
    expect(await own.run('npx limpet service install')).toContain('own serves on [::]:443');
    expect(await host.run(visit)).toBe('visit 2');
    expect(await host.run("curl -fsS -H 'Host: other.test' https://mail.test/secret")).toBe('private');
  });
});
