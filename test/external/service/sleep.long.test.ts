import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { acceptTerms, renew, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* `--sleep-after`. `shop` is an app with pushes, and `docs` a site of files. Both are behind the front. */

const cycles = Number(process.env.LIMPET_SLEEP_CYCLES ?? 200);
const seed = Number(process.env.LIMPET_FUZZ_SEED ?? 1);
/** Several times as long as the sites take to fall asleep. */
const longerMs = 4_000;

const host = new TestHost();
const shop = appAt(host, '/srv/shop', 0);
const own = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8');
const install = (words: string): Promise<string> => host.run(`npx limpet service install ${words}`);
const show = (property: string, unit = 'shop'): Promise<string> =>
  host.run(`systemctl show --value -p ${property} ${unit}`);
const untilAsleep = (name = 'shop'): Promise<string> =>
  host.until(`[ "$(systemctl is-active ${name} ${name}.socket | xargs)" = 'inactive active' ]`);
const inbox = '/var/lib/shop/inbox';
const trust = '-E NODE_EXTRA_CA_CERTS=/usr/local/share/ca-certificates/pebble.crt';
const curl = 'curl -sS -m 120 -b ~/shop.jar -c ~/shop.jar';

let visits = 0;
async function expectSession(): Promise<void> {
  expect(await host.run(`${curl} https://shop.test/`)).toBe(`visit ${++visits}`);
}

/** Expects that the sleeping site does not start while `act` runs. */
async function expectToSleepThrough<Result>(act: () => Promise<Result>): Promise<Result> {
  await untilAsleep();
  const before = await show('InactiveEnterTimestampMonotonic');
  const result = await act();
  expect([await show('ActiveState'), await show('InactiveEnterTimestampMonotonic')]).toEqual(['inactive', before]);
  return result;
}

/** Expects that the site stays awake while a command runs that has printed `began`, and that it falls asleep after that is killed. */
async function expectToStayAwakeFor(command: string, began: string): Promise<void> {
  await host.run(`rm -f /run/held\nsystemd-run --collect --unit held -p StandardOutput=file:/run/held ${command}`);
  await host.until(`grep -q ${began} /run/held`);
  await expectSession();
  const start = await show('InvocationID');
  await sleep(longerMs);
  expect([await show('ActiveState'), await show('InvocationID')]).toEqual(['active', start]);
  await host.run('systemctl kill --signal KILL held');
  await untilAsleep();
}

/** Runs `act` while the site is awake, and then waits until it is asleep. */
async function whileHeld(act: () => Promise<unknown>): Promise<void> {
  await host.run('systemd-run --collect --unit held limpet run --service shop "sleep 600"');
  await host.until('grep -q @limpet-awake- /proc/net/unix');
  await expectSession();
  await act();
  await host.attempt('systemctl stop held');
  await untilAsleep();
}

async function expectStopped(): Promise<void> {
  await host.until('! systemctl is-active shop.socket');
  expect((await host.attempt('curl -sS -m 120 https://shop.test/')).code).not.toBe(0);
  expect(await show('ActiveState')).toBe('inactive');
  expect(await host.refusal('limpet status')).toContain('the service shop is not running');
}

beforeAll(async () => {
  await host.boot();
  host.write('/etc/hosts', '127.0.0.1 localhost host shop.test docs.test wiki.test\n');
  host.write('/srv/shop/app.mjs', own('sleeper.mjs'));
  host.write('/srv/shop/.gitignore', 'node_modules\n');
  host.write('/srv/sleep-visitors.mjs', own('sleep-visitors.mjs'));
  for (const name of ['docs', 'wiki']) host.write(`/srv/${name}/public/index.html`, name);
  await host.run(
    [
      `echo {} >package.json\nmv ${tarballName} limpet.tgz\nnpm install ./limpet.tgz express express-session`,
      'for name in docs wiki; do cp -a node_modules package*.json /srv/$name; done',
      'apt-get install -y certbot git haproxy restic',
    ].join('\n'),
  );
  await startAuthority(host);
  await host.run(acceptTerms);
  await install(
    `app.mjs --domain shop.test --git --adopt-sessions on --balancers 2 --sleep-after 1s --notify 'cat >>${inbox}'`,
  );
  await expectSession();
  // The first site has to move behind the front in its sleep.
  await untilAsleep();
  await host.run('cd /srv/docs\nnpx limpet service install --static public --domain docs.test --sleep-after 1s');
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('a site that sleeps', { timeout: setupMs }, () => {
  test('has no process and no shared memory, and serves the next visitor in the same session', async () => {
    await Promise.all([untilAsleep(), untilAsleep('docs')]);
    expect(await host.run('ps -e -o user= | { grep -cE "shop|docs" || true; }\nls /dev/shm')).toBe('0');
    await expectSession();
    expect(await host.run('curl -sS -m 120 https://docs.test/')).toBe('docs');
  });

  test('fails no request, runs none twice and loses no session in many cycles', { timeout: 3 * setupMs }, async () => {
    await host.run(
      `systemd-run --unit visitors ${trust} -p StandardOutput=file:/run/seen node /srv/sleep-visitors.mjs shop.test ${cycles} ${seed}`,
    );
    while ((await show('ActiveState', 'visitors')) === 'active') await sleep(5_000);
    const { sent, failures, ...seen } = JSON.parse(await host.run('cat /run/seen'));
    process.stdout.write(`${sent.length} requests: ${JSON.stringify(seen)}\n`);
    expect(failures).toEqual([]);
    expect(seen.cycles).toBeGreaterThanOrEqual(cycles);
    expect((await host.run('sort -n /var/lib/shop/requests')).split('\n').map(Number)).toEqual(sent);
    expect(await host.run('journalctl -q -u shop -u shop.socket -p warning')).toBe('');
    expect(await host.run(`cat ${inbox} 2>/dev/null || true`)).toBe('');
  });

  test('is not woken by the commands that only look, by metrics, or by the install of another site', async () => {
    await expectToSleepThrough(async () => {
      expect(await host.run('limpet status')).toMatch(/^shop is asleep since \d{4}-\d\d-\d\d \d\d:\d\d \(\d+ s ago\)/);
      const { asleep } = JSON.parse(await host.run('limpet status --json'));
      expect(Date.now() - asleep.sinceMs).toBeLessThan(setupMs);
      expect(await host.run('cd /\nlimpet status')).toMatch(/^shop +https:\/\/shop.test\/ +asleep for /m);
      expect(await host.run('limpet logs')).toContain('falling asleep');
      expect(await host.run("limpet run 'echo $NODE_ENV'")).toBe('production');
      expect(await host.run(`limpet notify --test\ncat ${inbox}`)).toContain('this is a test');
      for (const command of ['dashboard', 'top'])
        expect(await host.refusal(`limpet ${command}`)).toContain('is asleep');
      await host.run('limpet check\nlimpet releases\n! curl -s 127.0.0.1:9090/metrics\nsystemctl reload limpet-front');
      await host.run(
        'cd /srv/wiki\nnpx limpet service install --static public --domain wiki.test\nlimpet service uninstall',
      );
    });
  });

  test('is backed up in its sleep, without its sessions, which may be outdated by a restore', async () => {
    const restic = 'RESTIC_PASSWORD=secret restic -r /var/backups/limpet';
    await expectToSleepThrough(() => host.run('RESTIC_PASSWORD=secret limpet backup setup /var/backups/limpet'));
    const files = await host.run(`${restic} find '*' | grep /var/lib/shop/limpet/`);
    expect([await host.run('ls /var/lib/shop/limpet/sessions'), files]).not.toContain('');
    expect(files).not.toContain('/sessions/');
  });

  test('stays awake for an event stream, a WebSocket and limpet run, but not for an open dashboard', async () => {
    await expectToStayAwakeFor('curl -sN https://shop.test/events', 'open');
    await expectToStayAwakeFor(
      `${trust} node -e "new WebSocket('wss://shop.test/').onopen = () => console.log('open')"`,
      'open',
    );
    await expectToStayAwakeFor("limpet run --service shop 'echo began; sleep 600'", 'began');
    await host.run(
      "systemd-run --collect --unit viewer sh -c 'while :; do curl -sN 127.0.0.1:9090/api/events; sleep 0.2; done'",
    );
    await expectSession();
    await untilAsleep();
    await host.run('systemctl stop viewer');
  });

  test('stays awake during a canary', async () => {
    await install('--nodes 2');
    await host.run('limpet canary start /var/lib/shop/current/app.mjs --share 1');
    await sleep(longerMs);
    expect(await host.run('limpet status')).toContain('it stays awake because a canary runs');
    await host.run('limpet canary recall v2');
    await untilAsleep();
    await expectSession();
    await install('--drop nodes');
  });

  test('wakes for a push, which it tests, and for a rollback', async () => {
    await untilAsleep();
    expect(await shop.push('echo "throw new Error(\'oops\')" >>app.mjs')).toMatch(/waking shop.*oops.*declined/s);
    await untilAsleep();
    expect(await shop.push("sed -i '$d; s/`visit/`hello/' app.mjs")).not.toContain('git has exited');
    await untilAsleep();
    expect(await host.run(`${curl} https://shop.test/`)).toBe(`hello ${++visits}`);
    await untilAsleep();
    await host.run('limpet rollback --previous');
    await untilAsleep();
    await expectSession();
    const { releases } = JSON.parse(await expectToSleepThrough(() => host.run('limpet releases --json')));
    for (const [{ id }, word] of [
      [releases[0], 'hello'],
      [releases.at(-1), 'visit'],
    ]) {
      await untilAsleep();
      await host.run(`limpet rollback --to ${id}`);
      await untilAsleep();
      expect(await host.run(`${curl} https://shop.test/`)).toBe(`${word} ${++visits}`);
    }
  });

  test('wakes for a restart and for maintenance, which lasts through its sleep', async () => {
    await untilAsleep();
    expect(await host.run('limpet restart 2>&1')).toContain('waking shop');
    await untilAsleep();
    expect(await host.run('limpet maintenance on')).toContain('visitors get 503');
    await untilAsleep();
    expect(await host.run('limpet status')).toMatch(/is asleep.*\nMAINTENANCE/);
    expect(await host.run('curl -sS -m 120 -o /dev/null -w %{http_code} https://shop.test/')).toBe('503');
    await untilAsleep();
    await host.run('limpet maintenance off');
    await expectSession();
  });

  test('renews its certificate, and serves the new one after its next sleep too', async () => {
    await untilAsleep();
    await renew(host, 'shop');
    await untilAsleep();
    const serials = await host.run(
      'openssl x509 -noout -serial -in /etc/letsencrypt/live/limpet-shop/cert.pem\nopenssl s_client -connect shop.test:443 </dev/null 2>/dev/null | openssl x509 -noout -serial',
    );
    expect(new Set(serials.split('\n')).size).toBe(1);
  });

  test('is upgraded and installed again like a running site', async () => {
    await untilAsleep();
    expect(await host.run('limpet upgrade')).toContain('shop has restarted with');
    await untilAsleep();
    await whileHeld(async () => expect(await host.run('limpet upgrade')).toContain('shop has new processes'));
    expect(await install('--idle 2h')).toContain('the site sleeps after 1s without a request');
    await untilAsleep();
    await expectSession();
  });

  test('keeps its port open through systemctl restart, and closes it at any stop, asleep or awake', async () => {
    for (const stop of ['systemctl stop shop', 'limpet stop'])
      for (const before of [untilAsleep, expectSession]) {
        const socket = await show('InvocationID', 'shop.socket');
        await before();
        await host.run('systemctl restart shop');
        expect(await show('InvocationID', 'shop.socket')).toBe(socket);
        await before();
        await host.run(stop);
        await expectStopped();
        await host.run('systemctl start shop');
      }
    await expectSession();
  });

  test('gives visitors an error while its start fails or hangs, tells the owner, and serves again when it can', async () => {
    const visit = 'curl -s -m 300 -o /dev/null -w %{http_code} https://shop.test/';
    await install('--deadline 2s');
    for (const fault of ['broken', 'hangs']) {
      await untilAsleep();
      await host.run(`rm -f ${inbox}\ntouch /var/lib/shop/${fault}`);
      const { code, stdout } = await host.attempt(visit);
      // curl exits with 28 at its own timeout.
      expect(code).not.toBe(28);
      expect(stdout).toMatch(fault === 'hangs' ? /^503$/ : /^(?:503|000)$/);
      if (fault === 'broken') expect(await host.until(`grep . ${inbox}`)).toMatch(/start/);
      await host.run(`rm /var/lib/shop/${fault}`);
      await host.until('systemctl is-active shop');
    }
    await install('--drop deadline');
    await expectSession();
  });

  test('stays awake with a job, and says so', async () => {
    expect(await install("--job 'nightly: 0 3 * * * true'")).toContain('it stays awake because it has jobs');
    await sleep(longerMs);
    expect(await host.run('limpet status')).toContain('it stays awake because it has jobs');
    await install('--drop-job nightly');
    await untilAsleep();
  });

  test('loses and gets the flag without closing its port', async () => {
    const socket = await show('InvocationID', 'shop.socket');
    await untilAsleep();
    expect(await install('--drop sleep-after')).toContain('removed /etc/systemd/system/limpet-sleep-shop.target');
    await sleep(longerMs);
    expect(await host.run('systemctl is-active shop\n! systemctl -q is-active limpet-sleep-shop.target')).toBe(
      'active',
    );
    await install('--sleep-after 1s');
    await untilAsleep();
    await expectSession();
    expect(await show('InvocationID', 'shop.socket')).toBe(socket);
  });

  test('sleeps again after a reboot, with its sessions', async () => {
    await untilAsleep();
    await host.reboot();
    await untilAsleep();
    await expectSession();
  });

  test('warns at the install if sleep signs users out', async () => {
    expect(await install('--adopt-sessions off')).toContain('warning: sleep signs users out');
  });

  test('leaves no unit and no port after an uninstall', async () => {
    await untilAsleep();
    await host.run('limpet service uninstall');
    expect(await host.run("systemctl list-units -q --all '*shop*'\nfind /etc/systemd -name '*shop*'")).toBe('');
  });
});
