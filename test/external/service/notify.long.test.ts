import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { dayMs, tlsFixture, writeCertificate } from '../../support/monitoring/dated-certificate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs } from './prepare.ts';

/* The notifications of a service. The tests go on from each other. */

const host = new TestHost();
const store = appAt(host, '/srv/store', 8100);
const runDir = '/var/lib/store/limpet';
/** One variable comes from the env file, and one from a file that only root can read. */
const command = 'echo "$LIMPET_EVENT $LIMPET_SERVICE $(id -un) $SECRET $OF_ROOT $(cat | tr "\\n" " ")" >>/srv/inbox';

const messages = (): readonly string[] => readFileSync(host.pathOf('/srv/inbox'), 'utf8').split('\n').slice(0, -1);

/** Expects exactly these events since the last call, each sent by the service's user with all its variables. Returns the texts. */
async function receive(...events: readonly string[]): Promise<string> {
  await waitUntil(() => messages().length >= events.length, { what: String(events), timeout: 120_000, every: 200 });
  await host.until(`grep -qF '"outbox":[]' ${runDir}/notifications.json`);
  const all = messages();
  expect(all.map((line) => line.split(' store: ')[0])).toEqual(
    events.map((event) => `${event} store store private hidden`),
  );
  await host.run(': >/srv/inbox');
  return all.join('\n');
}

/** Lets an hour pass for the limit on messages. */
const passHour = (): Promise<string> =>
  host.run(`sed -i -E 's/"sentAtMs":[0-9]+/"sentAtMs":0/g' ${runDir}/notifications.json`);

const restarts = async (): Promise<number> => Number(await host.run('systemctl show -P NRestarts store'));

async function awaitRetries(): Promise<void> {
  const before = await restarts();
  await waitUntil(async () => (await restarts()) >= before + 2, { what: 'two more starts', every: 500 });
}

beforeAll(async () => {
  await host.boot();
  await host.run('apt-get install -y git restic');
  await store.create();
  host.write('/etc/store.env', 'OF_ROOT=hidden\n');
  host.write('/etc/systemd/system/store.service.d/own.conf', '[Service]\nEnvironmentFile=/etc/store.env\n');
  await host.run('chmod 600 /etc/store.env\ninstall -m 666 /dev/null /srv/inbox');
  await store.run(
    `${store.install.replace('--nodes 1', '--nodes 2')} --env-file .env --writable uploads --writable shop.db --git`,
  );
}, setupMs);
afterAll(() => host.remove(), setupMs);

test('the command is added to an installed service, and its test works while the service runs or is stopped', async () => {
  await store.run(`limpet service install --notify '${command}' --job 'queue: exec sleep 10000'`);
  expect(await host.run('cd /\nlimpet notify --test')).toBe('the command has succeeded (exit 0)');
  await host.run('systemctl stop store\ncd /\nlimpet notify --test\nsystemctl start store');
  await receive('test', 'test');
});

test('a day of pushes, rollbacks, restarts, reloads, scaling, kills, an upgrade, stops and a reboot sends nothing', async () => {
  const operate = (...words: readonly string[]) => store.run(words.map((one) => `limpet ${one}`).join('\n'));
  await operate('kill n1', 'kill queue', 'restart queue', 'pause n1', 'resume n1', 'drain n2', 'undrain n2');
  for (const change of ['echo >one.txt', 'echo >two.txt'])
    expect(await store.push(change)).not.toContain('git has exited');
  await operate('rollback --previous', 'restart', 'reload', 'scale 3', 'maintenance on', 'maintenance off', 'upgrade');
  await store.run(
    'limpet deploy /var/lib/store/current/app.mjs --cwd /var/lib/store/current --keep-old 1h --over 0s\nlimpet rollback',
  );
  await store.run('limpet scale 1\nlimpet restart');
  expect(await store.push('echo >three.txt')).not.toContain('git has exited');
  await host.run('systemctl restart store\nsystemctl reload store\nlimpet stop --service store\nsystemctl start store');
  await host.reboot();
  await host.until('systemctl is-active store');
  await receive();
  expect(await host.run(`cat ${runDir}/notifications.json`)).toContain('"topics":[]');
}, 600_000);

test('an app that fails at each start sends one message, and one when it serves again', async () => {
  await host.run(
    'cd /var/lib/store/current\ncp app.mjs /srv/app.mjs\necho \'throw new Error("text of the app")\' >app.mjs',
  );
  await host.run('systemctl restart --no-block store');
  expect(await receive('start-failed')).toMatch(
    /the service cannot start\. Visitors cannot reach the site\. Logs: journalctl -u store $/,
  );
  await awaitRetries();
  await host.run('cat /srv/app.mjs >/var/lib/store/current/app.mjs');
  await receive('start-failed-resolved');
}, 300_000);

test('a message gets through when the env file is missing, and when Limpet cannot run at all', async () => {
  for (const path of ['/var/lib/store/shared/.env', '/var/lib/store/current/node_modules/limpet']) {
    await passHour();
    await host.run(`mv ${path} ${path}.gone\nsystemctl restart --no-block store`);
    expect(await receive('start-failed')).toContain(
      path.endsWith('.env') ? 'cannot start.' : 'its Limpet does not run',
    );
    await awaitRetries();
    await host.run(`mv ${path}.gone ${path}`);
    await receive('start-failed-resolved');
  }
}, 400_000);

test('sleeping and waking send nothing, and a failed wake is told', async () => {
  await passHour();
  await store.run('limpet service install --drop-job queue --sleep-after 5s');
  const asleep = (): Promise<string> => host.until('limpet status --service store | grep "is asleep"');
  await asleep();
  await store.get('/');
  await asleep();
  await host.run('limpet notify --test --service store\n! systemctl is-active store');
  await receive('test');
  await host.run('mv /var/lib/store/shared/.env /srv/gone\n! curl -sS -m 60 http://127.0.0.1:8100/');
  await receive('start-failed');
  await host.run('mv /srv/gone /var/lib/store/shared/.env');
  await receive('start-failed-resolved');
}, 400_000);

test("a backup tells of its failure, and of a sleeping site's certificate, without waking the site", async () => {
  writeCertificate(host.pathOf('/srv/site.pem'), 80 * dayMs);
  host.write('/srv/site.key', readFileSync(tlsFixture('one.key.pem'), 'utf8'));
  await store.run(
    `limpet service install --tls-cert /srv/site.pem --tls-key /srv/site.key --before-backup 'test ! -e /srv/no-dump && date >$DUMP_DIR/dump'`,
  );
  await host.run('limpet backup setup /srv/snapshots');
  await host.until('limpet status --service store | grep "is asleep"');
  writeCertificate(host.pathOf('/srv/site.pem'), 10 * dayMs);
  await host.run('touch /srv/no-dump\n! limpet backup\n! limpet backup\n! systemctl is-active store');
  await receive('backup-failed', 'certificate-expiring');
  expect(await host.run('limpet status --service store')).toContain('problem: The last backup is incomplete');
  await host.run('rm /srv/no-dump\nlimpet backup');
  await receive('backup-failed-resolved');
}, 300_000);

test('--drop turns the notifications off, and deletes the copy of the secrets', async () => {
  await store.run('limpet service install --drop notify --drop sleep-after');
  expect(await host.run(`ls ${runDir}`)).not.toContain('notif');
  expect(await store.refusal('limpet notify --test', 2)).toContain('pass --notify');
});
