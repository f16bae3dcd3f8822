import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { debian13, TestHost } from './host.ts';
import { setupMs } from './prepare.ts';

/* Root's commands on Debian 13, with a Node outside the system's folders. */

const host = new TestHost();
beforeAll(async () => {
  await host.boot(debian13);
  host.addOwnNode('/opt/node/bin/node');
  await host.run('apt-get install -y git\nmkdir -m 700 /private\necho secret >/private/file');
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('root with a Node in /opt', () => {
  const [bin, name, port] = ['/opt/node/bin', 'official', 8110];
  const app = appAt(host, `/srv/${name}`, port);
  const withNode = (lines: string): string => `PATH=${bin}:$PATH\n${lines}`;
  const limpet = `node /srv/${name}/node_modules/limpet/bin/limpet.js`;

  test('has no user left from an install that fails', async () => {
    await app.create();
    await app.run('cp app.mjs good.mjs\necho "throw 1" >app.mjs');
    expect(await app.refusal(withNode(`${app.install} --git`))).toContain('Nothing was changed');
    await app.run(`! getent passwd ${name}\ntest ! -e /var/lib/${name}\nmv good.mjs app.mjs`);
  });

  test('installs a service that takes pushes, and sees its status', async () => {
    await app.run(withNode(`${app.install} --writable uploads --writable shop.db --git`));
    expect([await app.get('/process'), await app.put('/rows/a')]).toEqual([`/var/lib/${name} ${bin}/node`, 'saved']);
    expect(await app.push('true')).toContain('serves all users');
    expect(await app.run(withNode(`${limpet} status\n${limpet} check`))).toContain(`:${port}`);
    expect(await host.run(`find /var/lib/${name} ! -user ${name}`)).toBe('');
  });

  test("has only the user's rights in the user's folders", async () => {
    const asUser = `cd /var/lib/${name}\nrunuser -u ${name} -- sh -c`;
    await host.run(`${asUser} 'mv repo.git/hooks repo.git/was && ln -s /private repo.git/hooks'`);
    expect(await app.refusal(withNode(`${limpet} service install`))).toContain('EACCES');
    await host.run(`${asUser} 'rm repo.git/hooks && mv repo.git/was repo.git/hooks'`);
    expect(await host.run('ls /private')).toBe('file');
  });

  test('is not advised to give away a file to which the user has made a link', async () => {
    await host.run(`runuser -u ${name} -- ln -sfn /etc/hostname /var/lib/${name}/shared/shop.db`);
    const output = await app.run(withNode(`${limpet} service install`));
    expect(output).toContain('cannot write shop.db, and another user may have chosen where that leads');
    expect(output).not.toMatch(/chown|hostname/);
    await app.run(withNode(`${limpet} service uninstall`));
  });

  test('sees and stops a cluster that a user has started by hand', async () => {
    const runDir = `--run-dir /var/lib/${name}/by-hand`;
    const start = `${limpet} start app.mjs --nodes 1 --port ${port} --admin-port 0 ${runDir}`;
    const running = app.run(withNode(`runuser -u ${name} -- ${start}`));
    await host.until(withNode(`${limpet} status ${runDir} | grep :${port}`));
    await host.run(withNode(`${limpet} stop ${runDir}`));
    await running;
  });
});
