import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { commandBlocks, splitCommands } from '../../support/docs/page-commands.ts';
import { ranElsewhere } from '../../support/docs/page-commands-elsewhere.ts';
import { acceptTerms, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* The commands of the server guides, exactly as they are written. The tests of a host go on from each other. */

/** Pebble takes such a name, and Caddy makes its certificate itself. */
const site = 'https://shop.localhost/';
/** It returns when the requests that have waited are served. On a busy machine, restarts without it would pile them up. */
const catchUp = `curl -fsS ${site}`;
/** It opens no session, and so counts no visit. */
const probe = `curl -fsS ${site}secret`;
const taken = new Set<string>();

/** The commands of each block below the heading, for the test's host name. */
function blocksOf(page: string, heading: string): readonly string[] {
  const blocks = commandBlocks.filter((one) => one.page === `docs/${page}.md` && one.heading === heading);
  if (blocks.length === 0) throw new Error(`${page}.md has no commands below "${heading}"`);
  for (const command of blocks.flatMap(({ commands }) => commands)) taken.add(command);
  return blocks.map(({ commands }) => commands.join('\n').replaceAll('shop.example', 'shop.localhost'));
}

const [startService = ''] = blocksOf('production', 'Install the service');
const startBehindProxy = startService.replace('--domain shop.localhost', '--trust-proxy loopback');
const [tryRenewal = ''] = blocksOf('domains', 'Certificate renewal');
const [startCaddy = ''] = blocksOf('reverse-proxy', 'Caddy');
const [leaveCaddy = '', backToCaddy = ''] = blocksOf('reverse-proxy', "Switch between Caddy and Limpet's HTTPS");
const [startNginx = ''] = blocksOf('reverse-proxy', 'nginx');
const [check = ''] = blocksOf('production', 'Check that it works');
const [addFiles = ''] = blocksOf('uploads', 'Let your app write files');
const [installPrometheus = '', startPrometheus = ''] = blocksOf('monitoring', 'Set up Prometheus');
const [reload = ''] = blocksOf('production', 'Change the configuration');
const [changeFlag = ''] = blocksOf('production', 'Change a flag');
const [acceptPushes = '', firstPush = ''] = blocksOf('pushes', 'Set up git deploys');
const [testPushes = ''] = blocksOf('pushes', 'Test each push');
const [rollBack = ''] = blocksOf('rollbacks', 'Roll back a git push');
const [upgrade = ''] = blocksOf('upgrades', 'Upgrade a service');
const [restart = ''] = blocksOf('upgrades', 'When a restart is needed');
const [replaceUnit = ''] = blocksOf('upgrades', 'Replace a copied systemd unit');

const trustCertificate = (host: TestHost, file: string): Promise<string> =>
  host.until(`cp ${file} /usr/local/share/ca-certificates/shop.crt\nupdate-ca-certificates`);

const visit = (host: TestHost): Promise<string> => host.run(`curl -fsS -m 60 -b ~/cookies -c ~/cookies ${site}`);

test('the tests take every command that is listed for them, and four lead to HTTPS', () => {
  const listed = Object.keys(ranElsewhere).filter((command) =>
    ranElsewhere[command]?.startsWith('test/external/service/manual'),
  );
  expect(listed.filter((command) => !taken.has(command))).toEqual([]);
  expect(startService.split(/\n|&&/).flatMap(splitCommands)).toHaveLength(4);
});

describe('a new machine with --domain', () => {
  const host = new TestHost();
  beforeAll(() => host.boot().then(() => host.writeShop('/srv/shop')), setupMs);
  afterAll(() => host.remove(), setupMs);

  test('serves with HTTPS, can renew, and keeps a session over a kill and a restart', async () => {
    const [installCertbot = '', ...others] = startService.split('\n');
    await host.run(installCertbot);
    await startAuthority(host);
    const installed = await host.run([acceptTerms, ...others].join('\n'));
    expect(installed).toContain(`shop serves on ${site}`);
    // The test's app has files to write, which --writable allows.
    expect(installed.replace(/^.* read-only for the app\. .*$/m, '')).not.toContain('warning');
    expect(await host.run('systemd-analyze verify shop.service shop.socket 2>&1')).toBe('');
    expect(await host.run(`${tryRenewal} 2>&1`)).toContain('all simulated renewals succeeded');
    expect((await host.run(check)).match(/^visit \d+$/gm)).toEqual(['visit 1', 'visit 2', 'visit 3']);
  });

  test('lets the app save an upload and a row with --writable', async () => {
    expect(await host.run(`${addFiles} 2>&1`)).not.toContain('warning');
    const put = (path: string): Promise<string> => host.run(`curl -fsS -X PUT -d text ${site}${path}`);
    expect([await put('uploads/a'), await put('rows/a')]).toEqual(['saved', 'saved']);
  });

  test('fails no request during a reload, and keeps the session over a change of flags and a reboot', async () => {
    await host.underLoad(site, () => host.run(reload));
    expect(await host.run(changeFlag)).toContain(`shop serves on ${site}`);
    await host.reboot();
    expect(await visit(host)).toBe('visit 4');
  });
});

describe('a new machine with Caddy', () => {
  const host = new TestHost();
  beforeAll(() => host.boot().then(() => host.writeShop('/srv/shop')), setupMs);
  afterAll(() => host.remove(), setupMs);

  const uploads: string[] = [];
  /** Uploads 200 KB of random bytes and adds a row. Then it expects the secret, and every upload and row so far. */
  async function expectOwnFiles(name: string): Promise<void> {
    uploads.push(name);
    const curl = 'curl -fsS -m 60';
    await host.run(`mkdir -p ~/sent\nhead -c 200000 /dev/urandom >~/sent/${name}`);
    await host.run(`${curl} -T ~/sent/${name} ${site}uploads/${name}\n${curl} -X PUT ${site}rows/${name}`);
    await host.run(uploads.map((one) => `${curl} ${site}uploads/${one} | cmp - ~/sent/${one}`).join('\n'));
    expect(await host.run(`${curl} ${site}secret\necho\n${curl} ${site}rows`)).toBe(`private\n${uploads.join(' ')}`);
    await host.run('! runuser -u nobody -- test -r .env');
  }

  const inWork = (lines: string): Promise<string> => host.run(`cd ~/work\n${lines}`);
  /** A release greets with its name in place of "visit". */
  const commit = (name: string): Promise<string> =>
    inWork(`sed s/'visit '/'${name} '/ /srv/shop/app.mjs >app.mjs\ngit add -A\ngit commit -qm ${name}`);
  const push = (flags = ''): Promise<string> => inWork(`git push ${flags} production main 2>&1`);

  test('serves with TLS, and keeps a session over a kill and a restart', async () => {
    expect(await host.run(startBehindProxy)).toContain('shop serves on 127.0.0.1:8080');
    await host.run(addFiles);
    expect(await host.run('systemd-analyze verify shop.service shop.socket 2>&1')).toBe('');
    await host.run(startCaddy);
    await trustCertificate(host, '/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt');
    await host.until(probe);
    await expectOwnFiles('installed');
    const output = await host.run(check);
    expect(output.match(/^visit \d+$/gm)).toEqual(['visit 1', 'visit 2', 'visit 3']);
    expect(output).toMatch(/shop\[\d+\]: n1 died/);
    expect(output).not.toContain('ready in');
  });

  test('fails no request during ten restarts, reloads and a change of flags', async () => {
    await host.underLoad(site, async () => {
      for (let count = 0; count < 10; count++) await host.run(`${restart}\nsystemctl reload shop\n${catchUp}`);
      await host.run(`${reload}\n${changeFlag}`);
    });
    expect(await host.run('systemctl show -p ExecStart shop')).toMatch(
      /app\.mjs --nodes=4 --trust-proxy=loopback --preset=production .* --idle=1h/,
    );
    expect(await visit(host)).toBe('visit 4');
  });

  test('is monitored, and a drain raises no alert', async () => {
    await host.run(installPrometheus);
    await host.run(`curl -fsS ${site}healthz`);
    const page = readFileSync(join(repositoryRoot, 'docs/monitoring.md'), 'utf8');
    host.write('/etc/prometheus/prometheus.yml', /prometheus\.yml`:\n\n```yaml\n(.*?)```/s.exec(page)?.[1] ?? '');
    await host.until('curl -fsS http://127.0.0.1:9090/-/ready');
    await host.run(`limpet drain n2\n${startPrometheus}`);
    const query = (text: string): string => `promtool query instant http://127.0.0.1:9090 '${text}'`;
    await host.until(`${query('limpet_node_up == 0')} | grep n2`);
    const rule = await host.run("sed -n '/LimpetNodeDown/{n;s/.*expr: //p}' /etc/prometheus/limpet.yml");
    expect(await host.run(query(rule))).toBe('');
    await host.run('promtool test rules node_modules/limpet/docs/alerts/limpet.test.yml');
    await host.run('limpet undrain n2\nsystemctl disable --now prometheus');
  });

  test('tests and deploys a push over SSH, and rolls it back, without a failed request', async () => {
    await host.run(
      "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519\ncp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys",
    );
    await host.run('ssh-keyscan shop.localhost >~/.ssh/known_hosts');
    await host.underLoad(site, async () => {
      expect(await host.run(acceptPushes)).toContain('git push shop@');
      await host.run('cp -a /srv/npm ~shop/.npm\nchown -R shop: ~shop/.npm');
      await host.run(`git init -qb main ~/work\ncp package*.json ${tarballName} ~/work`);
      await inWork('git config user.name test\ngit config user.email test@localhost');
      await expectOwnFiles('before-push');
      await host.run(`${testPushes}\nlimpet service install --keep-old 15m`);
      await commit('second');
      expect(await inWork(`${firstPush} 2>&1`)).toMatch(/v2 has passed its test.*v2 serves each page load/s);
      expect(await visit(host)).toBe('second 5');
      await expectOwnFiles('pushed');
      await host.run(rollBack);
    });
    await expectOwnFiles('rolled-back');
    expect(await visit(host)).toBe('visit 6');
  });

  test('deploys with the command that a refused push has printed', async () => {
    await host.run(
      'runuser -u shop -- touch /var/lib/shop/current/index.json\necho 1 >/var/lib/shop/current/index.json',
    );
    await inWork('git commit -q --allow-empty -m again');
    const refusal = await inWork('! git push production main 2>&1');
    const [, command = '', address] = /or run: (git push .* '?shop@\[?(.*?)]?:\/.*?)\s*$/m.exec(refusal) ?? [];
    await host.run(`ssh-keyscan ${address} >>~/.ssh/known_hosts`);
    expect(await inWork(`${command} 2>&1`)).toContain('Later pushes leave index.json too');
  });

  test('keeps a push while it is stopped or cannot start, and serves it afterwards', async () => {
    await host.run('systemctl stop shop');
    await inWork('echo \'throw new Error("no database");\' >app.mjs\ngit commit -qam broken');
    expect(await push()).toMatch(/is not tested.*served from the next start/s);
    expect((await host.attempt('systemctl start shop')).code).toBe(1);
    await commit('third');
    expect(await push()).toContain('served from the next start');
    await host.until('systemctl is-active shop');
    expect(await visit(host)).toBe('third 7');
  });

  test('is upgraded under load', async () => {
    await host.underLoad(site, () => host.run(upgrade));
  });

  test('installs a release of another contract, and serves it after a restart', async () => {
    const raise = 'sed -i -E \'s/contract: [0-9]+/contract: 99/; s/\\"contract\\": [0-9]+/\\"contract\\": 99/\'';
    await inWork(
      `npm pkg set scripts.build="${raise} node_modules/limpet/package.json node_modules/limpet/packages/limpet/bundle/*.js"`,
    );
    await commit('fourth');
    expect(await push()).toContain('served from the next start');
    expect(await visit(host)).toBe('third 8');
    expect((await host.attempt(upgrade)).stderr).toMatch(/cannot work with.*systemctl\s+restart/s);
    await host.underLoad(site, () => host.run(restart));
    expect(await visit(host)).toBe('fourth 9');
    await host.run('cd /\nlimpet status');
  });

  test('prunes old releases, but no file that the app or a person has put there', async () => {
    const kept = await host.run('readlink /var/lib/shop/current');
    await host.run(`echo notes >${kept}/notes.txt\necho // >>${kept}/package-lock.json`);
    // A version that is kept for its open pages keeps its release, and so does the supervisor.
    await host.run('limpet service install --keep-old 0s --no-test');
    await host.run('echo OVER=0s >>/etc/environment');
    let output = '';
    for (let count = 1; count <= 11; count++) {
      await commit(`push${count}`);
      if (count === 2) await host.run(restart);
      output += await push('-o leave=notes.txt -o leave=package-lock.json');
    }
    await expectOwnFiles('pruned');
    const left = kept.replace('/releases/', '/left/');
    expect(output).toContain(`they stay in ${left}`);
    expect(await host.run(`cd ${left}\nfind . ! -type d | sort`)).toBe('./notes.txt\n./package-lock.json');
    expect(await host.run('ls /var/lib/shop/releases')).not.toMatch(/0-installed/);
  });

  test('serves the release that the link names after a restart, and its sessions after a reboot', async () => {
    await host.run(`cd /var/lib/shop\nrunuser -u shop -- ln -sfn "$(readlink previous)" current\n${restart}`);
    expect(await visit(host)).toBe('push10 10');
    await expectOwnFiles('restarted');
    await host.reboot();
    expect(await visit(host)).toBe('push10 11');
    await expectOwnFiles('rebooted');
  });
});

describe('a service of 0.9.0, behind Caddy', () => {
  const host = new TestHost();
  beforeAll(() => host.boot().then(() => host.writeShop('/srv/shop')), setupMs);
  afterAll(() => host.remove(), setupMs);

  test('keeps its sessions over an upgrade, and fails no request during ten restarts', async () => {
    const install = startBehindProxy.split('\n').at(-1)?.replace(' --compress', '');
    await host.run(`npm install ../0.9.0.tgz express express-session\n${install}\n${addFiles}\n${startCaddy}`);
    await trustCertificate(host, '/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt');
    await host.until(probe);
    expect(await visit(host)).toBe('visit 1');
    await host.run(`npm install ./${tarballName}`);
    await host.underLoad(site, async () => {
      for (let count = 0; count < 10; count++) await host.run(`${restart}\n${catchUp}`);
      expect(await host.run('npx limpet service install')).toContain('shop serves on 127.0.0.1:8080');
    });
    expect(await visit(host)).toBe('visit 2');
    expect(await host.run('systemctl cat shop.service')).not.toMatch(/LIMPET_(?:HANG|SESSION_SYNC|STOP_TIMEOUT)/);
  });

  test('changes over to --domain and back, and keeps its sessions', async () => {
    await host.run('apt-get install -y certbot');
    await startAuthority(host);
    const early = await host.attempt(`${acceptTerms}\n${leaveCaddy.split('\n')[1]}`);
    expect([early.stderr, await visit(host)]).toEqual([expect.stringContaining('stop and disable it'), 'visit 3']);
    expect(await host.run(leaveCaddy)).toContain(`shop serves on ${site}`);
    expect(await visit(host)).toBe('visit 4');
    await host.run(backToCaddy);
    await host.until(probe);
    expect(await visit(host)).toBe('visit 5');
  });
});

describe('a machine with the unit of the former release, behind nginx', () => {
  const host = new TestHost();
  beforeAll(() => host.boot(), setupMs);
  afterAll(() => host.remove(), setupMs);

  test('keeps its sessions and its unit over an upgrade', async () => {
    const settings = 'preset: production\nnodes: 2\nrunDir: /var/lib/shop/limpet\ntrustProxy: loopback\n';
    host.write('/srv/shop/limpet.config.yaml', settings);
    await host.run('useradd --system shop\nnpm install ../former.tgz express express-session');
    await host.run(
      'cp node_modules/limpet/docs/limpet.service /etc/systemd/system/shop.service\nsystemctl enable --now shop',
    );
    const live = '/etc/letsencrypt/live/shop.localhost';
    const certify = `mkdir -p ${live} && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.localhost -addext subjectAltName=DNS:shop.localhost -keyout ${live}/privkey.pem -out ${live}/fullchain.pem`;
    // The former release has an earlier form of the page's file.
    const conf = 'docs/deploy/nginx-tls.conf';
    host.write(`/srv/shop/node_modules/limpet/${conf}`, readFileSync(join(repositoryRoot, conf), 'utf8'));
    await host.run(startNginx.replace(/^certbot .*$/m, certify));
    await trustCertificate(host, `${live}/fullchain.pem`);
    await host.until(`curl -fsS ${site}`);
    expect(await visit(host)).toBe('visit 1');

    await host.run(`npm install ./${tarballName}\n${restart}`);
    await host.until(`curl -fsS ${site}`);
    await host.run('systemctl reload shop\nnpx limpet service --help');
    expect(await visit(host)).toBe('visit 2');
  });

  test('gets the new units only when the old one is moved away, and then fails no request during ten restarts', async () => {
    const refused = await host.attempt('npx limpet service install app.mjs');
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('move it away')]);
    await host.run(replaceUnit);
    expect(await visit(host)).toBe('visit 3');
    await host.underLoad(site, async () => {
      for (let count = 0; count < 10; count++) await host.run(`${restart}\n${catchUp}`);
    });
  });
});
