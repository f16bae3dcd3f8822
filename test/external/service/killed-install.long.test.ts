import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Kills an install at each of its changes in turn, and repeats the command. */

const host = new TestHost();
const loopMs = 60 * 60_000;

const app = `const { readFileSync } = require('node:fs');
const db = new (require('node:sqlite').DatabaseSync)('till.db');
db.exec('create table if not exists orders (id)');
const read = (file) => readFileSync(file, 'utf8').trim();
const describe = () => [db.prepare('select count(*) as n from orders').get().n, read('uploads/photo'), read('.env')].join(' ');
require('node:http').createServer((req, res) => res.end(req.url === '/folder' ? process.cwd() : describe())).listen(process.env.PORT);`;

/** The process dies before SQLite has moved the orders from its journal into the database. */
const writeOrders = `const db = new (require('node:sqlite').DatabaseSync)('till.db');
db.exec('pragma journal_mode = wal; create table orders (id); insert into orders values (1), (2), (3)');
process.kill(process.pid, 'SIGKILL');`;

const whole = '3 bytes A=1';
const limpet = '/srv/shop/node_modules/limpet/bin/limpet.js';
const install = 'service install app.js --port 8100 --admin-port 8101 --balancers 1';
const get = (path = ''): Promise<string> => host.run(`curl -sS -m 60 http://127.0.0.1:8100/${path}`);

beforeAll(async () => {
  await host.boot();
  host.write('/srv/kill.mjs', readFileSync(new URL('../../fixtures/kill-at-change.mjs', import.meta.url), 'utf8'));
  host.write('/srv/template/app.js', app);
  host.write('/srv/orders.cjs', writeOrders);
  await host.run(`apt-get install -y git\nnpm install ./${tarballName}\ncd /srv/template
    ln -s /srv/shop/node_modules && mkdir uploads && echo bytes >uploads/photo && echo A=1 >.env && echo uploads >.gitignore
    ! node /srv/orders.cjs\ntest -s till.db-wal`);
}, setupMs);
afterAll(() => host.remove(), setupMs);

const removeService = `systemctl stop till.service till.socket || true
  rm -rf /etc/systemd/system/{,*/}till.* /etc/limpet /usr/local/{bin,lib,lib/node_modules}/limpet /var/lib/till /dev/shm/limpet*
  systemctl daemon-reload && systemctl reset-failed && { userdel till || true; }`;

/** Returns the number of changes at which the command was killed. `check` runs after each kill, before the command is repeated. */
async function killAtEachChange(prepare: string, command: string, check?: () => Promise<void>): Promise<number> {
  for (let change = 1; ; change++) {
    await host.run(prepare);
    const killed = await host.attempt(
      `cd /srv/till\numask 077\nKILL_AT=${change} sh -c 'node --import /srv/kill.mjs ${limpet} ${command}; exit'`,
    );
    const [, place] = /^killed at (.*)/m.exec(killed.stderr) ?? [];
    if (place === undefined) {
      expect(killed.code, killed.stderr).toBe(0);
      return change - 1;
    }
    await check?.();
    const output = await host.run(`cd /srv/till\nnode ${limpet} ${command} 2>&1`);
    expect({ place, page: await get(), warnings: output.match(/.*warning.*/g) }).toEqual({
      place,
      page: whole,
      warnings: null,
    });
    const left = await host.run(`systemctl is-enabled till\nlimpet status --service till >/dev/null
      find /srv/till /var/lib/till* /etc/limpet /etc/systemd/system /run -maxdepth 3 -name '*-by-limpet*' -o -name left -o -name moving -o -name 'limpet-install-till'`);
    expect({ place, left }).toEqual({ place, left: 'enabled' });
    if (command.includes('--git')) expect(await get('folder'), place).toBe('/var/lib/till/releases/0-installed');
  }
}

const copyApp = `${removeService}\nfind /srv/till -mindepth 1 -delete\ncp -aT /srv/template /srv/till`;

test.each(['the same file system', 'another file system'])(
  'a first install that moves a database from %s is finished by the next one, wherever it is killed',
  async (where) => {
    const mount = where === 'another file system' ? 'mount -t tmpfs -o mode=755 tmpfs /srv/till' : 'true';
    await host.run(`mkdir -p /srv/till\n${mount}`);
    expect(await killAtEachChange(copyApp, `${install} --writable till.db --writable uploads`)).toBeGreaterThan(30);
    await host.run(`${removeService}\n! mountpoint -q /srv/till || umount /srv/till`);
  },
  loopMs,
);

test(
  'a service that gets --git never serves without its data, and the next install finishes the change',
  async () => {
    const prepare = `${copyApp}\ncd /srv/till\nchown -R 900 .\nuseradd --system -u 900 -U -d /var/lib/till till\nnode ${limpet} ${install}`;
    const check = async (): Promise<void> => {
      // As after a reboot. The app owns its folder, so it could create an empty database there.
      const { code } = await host.attempt('systemctl restart till');
      if (code === 0) expect(await get()).toBe(whole);
      else await host.until('journalctl -u till -n 30 | grep "install was interrupted"');
    };
    await host.run('mkdir -p /srv/till');
    expect(await killAtEachChange(prepare, 'service install --git', check)).toBeGreaterThan(30);
  },
  loopMs,
);
