import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* What goes wrong with a service, and what the journal shows of it, on one host. Each test leaves the service `shop` running. */

const url = 'http://127.0.0.1:8080/';
const host = new TestHost();
let visits = 0;

beforeAll(async () => {
  await host.boot();
  await host.run(`npm install ./${tarballName} express express-session\ncp app.mjs good.mjs`);
}, setupMs);
afterAll(() => host.remove(), setupMs);

async function expectSession(): Promise<void> {
  expect(await host.run(`curl -fsS -m 60 -b ~/cookies -c ~/cookies ${url}`)).toBe(`visit ${++visits}`);
}

const killSupervisor = 'kill -KILL $(systemctl show --value -p MainPID shop)';
const workerPids = (): Promise<string> => host.run('pgrep -u shop -f -- --import=');
const processes = async (): Promise<string> => (await host.attempt('pgrep -a -u shop')).stdout;
const errors = (): Promise<string> => host.run('journalctl --sync\njournalctl -u shop -p err -o cat');

describe('limpet service install', () => {
  test.each([
    ['start', 'use install or uninstall', 2],
    ['install', 'needs a file', 2],
    ['install app.mjs --name My_Shop', 'cannot name a service', 2],
    ['install app.mjs --store redis://:secret@127.0.0.1', 'put the password of --store into the configuration file', 2],
    ['install app.mjs --port 0', 'needs a fixed port', 2],
    ['install app.mjs --shared uploads', 'use --writable', 2],
    ['install app.mjs --git', '--git needs git', 1],
    ['install /srv/shop/app.mjs --git', 'name the app relative to this one', 2],
    ['uninstall shop', 'takes only --service', 2],
    ['uninstall --name shop', 'not created such a service', 1],
  ])('says what is wrong with "service %s"', async (words, reason, exitCode) => {
    expect(await host.refusal(`node_modules/.bin/limpet service ${words}`, exitCode)).toContain(reason);
  });

  test('refuses what cannot work, and leaves nothing behind', async () => {
    const install = 'npx limpet service install';
    expect(await host.refusal(`${install} ap.mjs`)).toContain('ap.mjs');
    expect(await host.refusal(`${install} app.mjs --name root`)).toContain('root is a login');
    expect(await host.refusal(`${install} app.mjs --name dpkg`)).toContain('/var/lib/dpkg belongs to another user');
    expect(await host.refusal(`${install} app.mjs --name ssh`)).toContain('systemd has');
    expect(await host.refusal(`cp -a . ~/shop\ncd ~/shop\n${install} app.mjs`)).toContain('the user shop cannot read');
    expect(await host.refusal('runuser -u nobody -- node_modules/.bin/limpet service install app.mjs')).toContain(
      'only root',
    );
    expect(await host.run('find /etc /var/lib /usr/local -name "shop*" -o -name "limpet*"\n! id shop')).toBe('');
  });

  test('says why an app does not start, and succeeds once it is repaired', async () => {
    await host.run('echo \'throw new Error("DATABASE_URL is not set");\' >>app.mjs');
    expect(await host.refusal('npx limpet service install app.mjs --nodes 2')).toMatch(/does not serve.*DATABASE_URL/s);
    expect(await errors()).toContain('LIMPET_ALL_NODES_FAILED');
    // Neither served later, nor kept waiting until curl's own limit, which has the code 28.
    expect([7, 52, 56]).toContain((await host.attempt(`curl -m 100 -d order=1 ${url}`)).code);
    await host.run('cp good.mjs app.mjs\numask 077\nnpx limpet service install app.mjs --nodes 2');
    await expectSession();
  });

  test('changes nothing when it runs again, and keeps a unit that was changed by hand', async () => {
    const before = await workerPids();
    expect(await host.run('cd /\nlimpet service install')).not.toContain('wrote');
    const unit = '/etc/systemd/system/shop.service';
    await host.run(`cp ${unit} ~/unit\necho '# mine' >>${unit}`);
    expect(await host.run('limpet service install --nodes 3')).toContain(`${unit} was changed by hand`);
    expect(await host.run(`tail -n 1 ${unit}`)).toBe('# mine');
    await host.run(`cp ~/unit ${unit}\nlimpet service install --nodes 2`);
    expect(await workerPids()).toBe(before);
  });

  test('passes odd folders and arguments on as they are, and lets commands choose among two services', async () => {
    const folder = '/srv/my 100% $blog';
    const app =
      "require('http').createServer((_, res) => res.end(JSON.stringify([process.argv.slice(2), Object.keys(process.env).filter((name) => /^(LISTEN|NOTIFY)_/.test(name))]))).listen(process.env.PORT);";
    host.write(`${folder}/app.cjs`, app);
    const args = String.raw`'a "b" \c' '$HOME %n' ';' ''`;
    await host.run(
      `cd '${folder}'\ncp -a /srv/shop/node_modules .\nlimpet service install app.cjs --name blog --nodes 1 --port 81 --admin-port 9091 -- ${args}`,
    );
    expect(JSON.parse(await host.run('curl -fsS http://127.0.0.1:81/'))).toEqual([
      ['a "b" \\c', '$HOME %n', ';', ''],
      [],
    ]);
    expect(await host.run(`cd '${folder}'\nlimpet status`)).toContain(':81');
    expect(await host.refusal('cd /\nlimpet restart')).toContain('--service blog or --service shop');
    await host.run('limpet service install --name blog --port 82\ncurl -fsS http://127.0.0.1:82/');
    await host.run('limpet service uninstall --name blog');
    expect(await host.run('cd ~\nlimpet status')).toContain(':8080');
  });
});

describe('systemd', () => {
  test('fails a reload that is refused, and has the reason among the errors', async () => {
    await host.refusal('echo "nodes: [" >limpet.config.yaml\nsystemctl reload shop');
    expect(await host.refusal('cd /\nlimpet check', 2)).toContain('/srv/shop/limpet.config.yaml');
    await host.run('rm limpet.config.yaml\nsystemctl is-active shop');
    expect(await host.run('cd /\nlimpet check')).toMatch(/^nodes +2 +flag$/m);
    expect(await errors()).toContain('limpet.config.yaml');
  });

  test('keeps its port when the configuration names another, and warns', async () => {
    await host.run('echo "port: 8081" >limpet.config.yaml\nsystemctl restart shop\nrm limpet.config.yaml');
    await host.until('journalctl -u shop -p warning | grep "served instead of 127.0.0.1 port 8081"');
    await expectSession();
    await host.run('systemctl restart shop');
  });

  test('replaces a killed supervisor, which takes over the workers, without a failed request', async () => {
    await host.until('test $(limpet status | grep -c "^ *n.* alive") = 2');
    const before = await workerPids();
    await host.underLoad(url, async () => {
      for (const count of [1, 2]) {
        await host.run(killSupervisor);
        await host.until(`test $(systemctl show --value -p NRestarts shop) -ge ${count}\nsystemctl is-active shop`);
      }
    });
    expect(await workerPids()).toBe(before);
    await host.run('pkill -KILL -u shop -f balancer-mai[n]');
    await expectSession();
  });

  test('stops all processes and closes the port, although requests keep coming', async () => {
    await host.run(`systemd-run -u visitor sh -c 'while :; do curl -s -m 1 ${url} & sleep 0.05; done'`);
    await host.run('systemctl stop shop');
    await host.until('test -z "$(ss -Hltn sport = :8080)"');
    await host.run('systemctl stop visitor');
    expect([await host.run('systemctl show --value -p ActiveState shop'), await processes()]).toEqual(['inactive', '']);
    await host.run('systemctl start shop');
    await expectSession();
  });

  test('stops the processes of a dead supervisor, and saves their sessions for the next boot', async () => {
    await host.run(`${killSupervisor}\nsystemctl stop shop`);
    await host.until('! pgrep -u shop');
    await host.reboot();
    await expectSession();
  });

  test('saves the sessions at a reboot while no supervisor can start', async () => {
    await host.run(`echo "nodes: [" >limpet.config.yaml\n${killSupervisor}`);
    await host.until('test $(systemctl show --value -p NRestarts shop) -ge 2');
    await expectSession();
    await host.reboot();
    await host.run('rm limpet.config.yaml');
    await host.until('systemctl is-active shop');
    await expectSession();
  });

  test('shows a stop that could not save as failed', async () => {
    const folder = '/var/lib/shop/limpet/sessions';
    // The session log must be elsewhere, to outlast that folder.
    await host.run('limpet service install --session-sync 0');
    await host.run(`rm -rf ${folder}\ntouch ${folder}\nsystemctl stop shop\nsystemctl is-failed shop`);
    await host.until('journalctl -u shop -p warning | grep "not saved"');
    await host.run(`rm ${folder}\nsystemctl start shop`);
    await expectSession();
  });
});

describe('limpet service uninstall', () => {
  test('leaves only the user and the data, from which the next install goes on', async () => {
    await host.run('cd /\nlimpet service uninstall');
    await host.until('! pgrep -u shop');
    expect(await host.run('find /etc/systemd /etc/limpet /usr/local -name "shop*" -o -name limpet ! -type d')).toBe('');
    await host.run('npx limpet service install app.mjs --nodes 2');
    await expectSession();
  });
});

describe('the Compose file', () => {
  test("has commands that make a password, and a key file that the image's user can use", async () => {
    const commands = "sed -n 's/^#   //p' node_modules/limpet/docs/deploy/compose.yaml | grep -v ^docker";
    await host.run(`${commands} | bash -e\ngrep -E '^REDIS_PASSWORD=[0-9a-f]{48}$' .env`);
    // As Docker mounts it: without its folder, and with its owner and mode.
    await host.run('cp -a secrets/session-keys /run/session-keys');
    await host.run(
      'setpriv --reuid 1000 --regid 1000 --clear-groups node_modules/.bin/limpet check --secret-file /run/session-keys',
    );
  });
});

describe('a second service on the host', () => {
  const tillUrl = 'http://127.0.0.1:8100';
  const pinoError = '{"level":50,"order":7,"msg":"payment failed"}';

  const app = `import { createServer } from 'node:http';
createServer((req, res) => {
  if (req.url === '/slow') console.log('a slow request has begun');
  else console.log('${pinoError}\\n<4>the ledger is slow\\nan order was placed');
  setTimeout(() => res.end('done'), req.url === '/slow' ? 12_000 : 0);
}).listen(process.env.PORT);
`;

  beforeAll(async () => {
    host.write('/srv/till/app.mjs', app);
    const install = 'npx limpet service install app.mjs --nodes 1 --preset production --port 8100 --admin-port 8101';
    await host.run(`cd /srv/till\nnpm install ../shop/${tarballName}\n${install}`);
  }, setupMs);

  /** The lines of one priority that the journal has under the service's name. */
  const linesOf = async (priority: string): Promise<readonly string[]> =>
    (await host.run(`journalctl -t till -p ${priority}..${priority} -o cat`)).split('\n');

  test("has the app's lines unchanged in the journal, with their priorities, and Limpet's own as text", async () => {
    await host.run(`curl -fsS ${tillUrl}`);
    await host.until('journalctl -t till | grep "an order was placed"');
    expect(await linesOf('err')).toEqual([pinoError]);
    expect(await linesOf('warning')).toContain('the ledger is slow');
    expect(await linesOf('info')).toEqual(
      expect.arrayContaining(['an order was placed', expect.stringMatching(/^ready in \d/)]),
    );
  });

  test('lets a request finish at a stop that takes longer than a container has', async () => {
    const slow = host.run(`curl -fsS ${tillUrl}/slow`);
    await host.until('journalctl -t till | grep "a slow request has begun"');
    await host.run('systemctl stop till');
    expect(await slow).toBe('done');
  });
});
