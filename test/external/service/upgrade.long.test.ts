import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';
import { appAt } from './app.ts';
import { acceptTerms, outside, renew, startAuthority } from './authority.ts';
import { launchChromium } from './chromium.ts';
import { TestHost } from './host.ts';
import { olderNodeOf, queuePackages, runOnMachine, setupMs, tarballName, version } from './prepare.ts';

/* `limpet upgrade`. The services begin with 4.0.0, the oldest release whose processes it takes over. The tests of a service go on from each other. */

const host = new TestHost();
const former = '/srv/4.0.0.tgz';
const installNew = `npm install /srv/shop/${tarballName}`;
const ownNode = process.versions.node;

/** As a package manager does. */
const installNode = (file: string): Promise<string> =>
  host.run(`cp -P ${file} /usr/bin/node.new
mv /usr/bin/node.new /usr/bin/node`);
const pidsOf = async (name: string): Promise<readonly string[]> =>
  (await host.run(`cat /sys/fs/cgroup/system.slice/${name}.service/cgroup.procs`)).split('\n').sort();

/** Runs the command, and expects that it leaves no old process, and no sign of a crash. Returns its output. */
async function upgrade(name: string, flags = ''): Promise<string> {
  const [before, since] = [await pidsOf(name), await host.run('date +%s.%N')];
  const output = await host.run(`cd /var/lib/${name}\nlimpet upgrade ${flags}`);
  expect((await pidsOf(name)).filter((pid) => before.includes(pid))).toEqual([]);
  const journal = await host.run(`journalctl --sync\njournalctl -u ${name} --since @${since} -o cat`);
  expect(journal).toContain('upgrade: all processes run');
  expect(journal).not.toMatch(/Failed with|status=9|died/);
  expect(await host.run(`systemctl show --value -p DropInPaths -p NeedDaemonReload ${name}`)).not.toMatch(/zz-|yes/);
  return output;
}

beforeAll(async () => {
  await host.boot();
  await host.run('apt-get install -y certbot git');
  host.addOwnNode('/srv/own-node');
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('a site with --domain', () => {
  const chat = appAt(host, '/srv/chat', 443);
  const curl = 'curl -fsS -b ~/chat.jar -c ~/chat.jar';

  test('fails no request of Chromium or curl, finishes a slow upload, and goes on renewing its certificate', async () => {
    await host.run(`ip address add ${outside} dev lo\necho ${outside} chat.test >>/etc/hosts`);
    await startAuthority(host);
    await chat.create(former);
    host.write('/srv/chat/app.mjs', readFileSync(new URL('chat.mjs', import.meta.url), 'utf8'));
    const flags =
      '--domain chat.test --preset production --admin-port 8091 --nodes 2 --drain-time 2s --stop-timeout 5m';
    await chat.run(`${acceptTerms}\nnpx limpet service install app.mjs ${flags}\n${installNew}`);
    // The later tests need the ports, and the machine's only service.
    onTestFinished(async () => void (await chat.run('limpet service uninstall')));
    expect(await host.run('limpet status')).toContain(`To change to Limpet ${version}, run: limpet upgrade`);

    const browser = await launchChromium(host, 'chat');
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    // A page is not told why its request has failed.
    const failures: unknown[] = [];
    page.on('requestfailed', (request) => request.method() === 'PUT' && failures.push(request.failure()));
    await page.goto('https://chat.test/');
    await page.fill('[name=user]', 'ann');
    await Promise.all([page.waitForEvent('load'), page.click('#in')]);
    // Each answer has the user, and the number of that user's uploads.
    const clicks = page.evaluate<string[]>(`(async () => {
      const answers = [];
      while (!window.isOver) {
        answers.push(await fetch('/upload', { method: 'PUT', body: 'a' }).then((one) => one.text(), String));
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
      return answers;
    })()`);
    await host.run(`${curl} -d user=bob https://chat.test/in`);
    const click = `${curl} -X PUT -d a https://chat.test/upload`;
    const curls = host.run(`until [ -e /run/over ]; do ${click} 2>&1; echo; sleep 0.1; done`);
    // It ends only when the new balancers accept.
    const body = "until journalctl -u chat | grep 'new balancers are accepting'; do echo a; sleep 0.5; done; sleep 3";
    const slow = host.run(`{ ${body}; } | curl -fsS -T - https://chat.test/upload`);
    await host.until(`[ $(ss -Htn state established dport = :443 | wc -l) -ge 3 ]`);

    try {
      expect(await upgrade('chat')).toContain(
        `from Limpet 4.0.0 on Node ${ownNode} to Limpet ${version} on Node ${ownNode}`,
      );
      await upgrade('chat');
    } finally {
      await Promise.all([host.run('touch /run/over'), page.evaluate('isOver = true')]);
    }
    expect(failures).toEqual([]);
    expect(await slow).toMatch(/^undefined 1 /);
    for (const [user, answers] of Object.entries({ ann: await clicks, bob: (await curls).split('\n') })) {
      expect(answers.length).toBeGreaterThan(10);
      expect(answers.map((one) => one.split(' ', 2).join(' '))).toEqual(answers.map((_, at) => `${user} ${at + 1}`));
    }
    const pids = await pidsOf('chat');
    const hearsNewWorker = async (): Promise<boolean> => {
      const news = await page.evaluate<string[]>('[heard.stream.at(-1), heard.socket.at(-1)]');
      return news.every((one) => pids.some((pid) => one === `first ann ${pid}`));
    };
    await waitUntil(hearsNewWorker, { every: 200, what: 'the event stream and the WebSocket to reconnect' });
    expect(await host.run('limpet status')).toMatch(/^(?!.*(?:warning|died)).*the upgrade from .* is complete/s);
    await renew(host, 'chat');
  });
});

describe('a service of 1.0.0 with --domain, and without --nodes', () => {
  const wiki = appAt(host, '/srv/wiki', 443);
  const visit = (flags = '-c ~/wiki.jar'): Promise<string> =>
    host.run(`curl -fsS -b ~/wiki.jar ${flags} https://wiki.test/`);
  const countNodes = async (): Promise<number> =>
    JSON.parse(await wiki.run('limpet status --json')).versions[0].nodes.length;

  test('is refused, and told to restart', async () => {
    await host.run(`echo ${outside} wiki.test >>/etc/hosts`);
    await wiki.create('/srv/1.0.0.tgz');
    await wiki.run(`npx limpet service install app.mjs --domain wiki.test --admin-port 8141\n${installNew}`);
    expect((await wiki.refusal('limpet upgrade')).replace(/\s+/g, ' ')).toMatch(
      /cannot work with the processes of Limpet 1\.0\.0\. Run: systemctl restart wiki/,
    );
    expect(await visit()).toBe('visit 1');
  });

  test('keeps its nodes and its sessions through each release, and is told first that its next start has neither', async () => {
    for (const release of ['2.0.0', '3.0.0']) {
      await wiki.run(`npm install /srv/${release}.tgz`);
      await upgrade('wiki');
    }
    await wiki.run(`npm install ${former}`);
    await upgrade('wiki');
    await wiki.run(installNew);
    const output = (await upgrade('wiki')).replace(/\s+/g, ' ');
    expect(output).toMatch(/replacing the supervisor warning: wiki keeps adopting.*--adopt-sessions on/);
    expect(output).toMatch(/next start or reload changes --nodes from 4 to 1.*limpet service install --nodes 4/);
    expect([await countNodes(), await visit()]).toEqual([4, 'visit 2']);
  });

  test('then starts on one node without adoption, and serves the stored sessions with the flag that it names', async () => {
    await wiki.run('npx limpet service install\nsystemctl restart wiki');
    expect([await countNodes(), await visit('')]).toEqual([1, 'visit 1']);
    await host.until('journalctl -u wiki -p warning | grep "stay stored"');
    expect(await host.run('systemctl cat wiki')).not.toContain('LIMPET_HANG');
    await wiki.run('limpet service install --adopt-sessions on');
    expect(await visit()).toBe('visit 3');
    await upgrade('wiki');
    expect([await countNodes(), await visit()]).toEqual([1, 'visit 4']);
    await wiki.run('limpet service uninstall');
  });
});

describe('a service with pushes and one balancer', () => {
  const orders = appAt(host, '/srv/orders', 8100);
  const underLoad = (act: () => Promise<unknown>): Promise<void> => host.underLoad('http://127.0.0.1:8100/', act);
  const say = (word: string): string => `sed -i 's/send(\`[a-z]* /send(\`${word} /' app.mjs`;

  test('is told to upgrade, and gets the Limpet of its last push', async () => {
    await orders.create(former);
    await orders.run(`${orders.install.replace('--nodes 1', '--nodes 2')} --git`);
    expect(await orders.get('/')).toBe('visit 1');
    const newLimpet = `cp /srv/shop/${tarballName} limpet.tgz\nrm package-lock.json\nnpm install --package-lock-only`;
    expect(await orders.push(`${newLimpet}\n${say('second')}`)).toContain('serves all users');
    expect(await orders.run('limpet status')).toMatch(/still\s+runs\s+Limpet\s+4\.0\.0.*limpet\s+upgrade/s);
    await orders.run(installNew);
    await underLoad(() => orders.run('npx limpet service install'));
    await underLoad(() => upgrade('orders'));
    expect(await orders.run('limpet status')).not.toContain('warning');
    expect(await orders.get('/')).toBe('second 2');
  });

  test('then survives a kill, goes back to its previous release, takes a push, and reboots', async () => {
    const { versions } = JSON.parse(await orders.run('limpet status --json'));
    for (const node of versions[0].nodes) await orders.run(`limpet kill ${node}`);
    expect(await orders.get('/')).toBe('second 3');
    await orders.run('limpet rollback --previous');
    expect(await orders.get('/')).toBe('visit 4');
    expect(await orders.push(say('third'))).toContain('serves all users');
    expect(await orders.get('/')).toBe('third 5');
    await host.reboot();
    expect(await orders.get('/')).toBe('third 6');
  });

  test('refuses an upgrade while a push builds, and lets that push finish', async () => {
    const sign = '/var/lib/orders/building';
    const push = orders.push(`npm pkg set scripts.build='touch ${sign}; while [ -e ${sign} ]; do sleep 0.1; done'`);
    await Promise.race([push, host.until(`test -e ${sign}`)]);
    const said = await orders.refusal('limpet upgrade').finally(() => host.run(`rm ${sign}`));
    expect(said).toContain('a push or a rollback is under way');
    expect(await push).toContain('serves all users');
    expect(await orders.get('/')).toBe('third 7');
    await orders.run('limpet service uninstall');
  });
});

describe('a service of 3.0.0', () => {
  const [books, maps] = [appAt(host, '/srv/books', 8180), appAt(host, '/srv/maps', 8190)];
  const installOld = async (app: typeof books): Promise<void> => {
    await app.create('/srv/3.0.0.tgz');
    await app.run(app.install.replace('--nodes 1', '--nodes 2'));
    expect(await app.get('/')).toBe('visit 1');
  };

  /** Also expects that every process has stayed, and that the restart keeps the session. */
  async function expectRefusalAndRestart(app: typeof books, name: string): Promise<void> {
    const pids = await pidsOf(name);
    expect((await app.refusal('limpet upgrade')).replace(/\s+/g, ' ')).toContain(
      `cannot work with the processes of Limpet 3.0.0. Run: systemctl restart ${name} Nothing was changed`,
    );
    expect([await pidsOf(name), await app.get('/')]).toEqual([pids, 'visit 2']);
    await host.run(`systemctl restart ${name}`);
    expect(await app.get('/')).toBe('visit 3');
    expect(await app.run('limpet status')).not.toContain('warning');
    await app.run('limpet service uninstall');
  }

  test('is told to install Node 26, and then to restart', async () => {
    const folder = '/opt/node-24';
    await runOnMachine('cp -aT "$1" "$2"', '/', await olderNodeOf(24), host.pathOf(folder));
    // npm reads its settings beside the Node that runs it.
    await host.run(`ln -sf ${folder}/bin/node /srv/node-24\ninstall -D /usr/etc/npmrc ${folder}/etc/npmrc`);
    try {
      await installNode('/srv/node-24');
      await installOld(books);
      await books.run(installNew);
      for (const command of ['limpet upgrade', 'npx limpet service install'])
        expect(await books.run(`! ${command} 2>&1`)).toMatch(
          /needs Node 26 or later, and this is 24\.\S+ Install Node 26/,
        );
    } finally {
      await installNode('/srv/own-node');
    }
    await expectRefusalAndRestart(books, 'books');
  });

  test('is told to restart if an unfinished upgrade to 4.0.0 has left its workers', async () => {
    await installOld(maps);
    await maps.run(`npm install ${former}\ncp app.mjs /srv/maps.mjs\necho 'throw new Error("broken")' >app.mjs`);
    expect(await maps.refusal('limpet upgrade')).toContain('broken');
    await maps.run(`cp /srv/maps.mjs app.mjs\n${installNew}`);
    // The node that has failed starts again meanwhile.
    await host.until(
      `cd /srv/maps && [ $(limpet status --json | node -p 'JSON.parse(fs.readFileSync(0)).ring.length') = 2 ]`,
    );
    await expectRefusalAndRestart(maps, 'maps');
  });
});

describe('a service with a BullMQ worker as its job', () => {
  const tasks = appAt(host, '/srv/tasks', 8170);

  test('does every task once through pushes, a rollback, a kill of the supervisor and an upgrade', async () => {
    const redis = await startRedis(['--unixsocket', host.pathOf('/srv/redis.sock'), '--unixsocketperm', '777']);
    onTestFinished(() => redis.stop());
    const lives: string[] = [];
    /** Expects exactly these further starts and ends of the worker. */
    const expectLives = async (...next: string[]): Promise<void> => {
      lives.push(...next);
      const read = () => ask(redis, 'EVAL', "return table.concat(redis.call('LRANGE', 'lives', 0, -1), ',')", '0');
      await expect.poll(read, { timeout: hangMs }).toBe(lives.join());
    };
    const release = (name: string): string => `sed "s/'one'/'${name}'/" /srv/tasks/queue.mjs >queue.mjs`;
    await tasks.create();
    host.write('/srv/tasks/queue.mjs', readFileSync(new URL('queue.mjs', import.meta.url), 'utf8'));
    await tasks.run(`npm install ${queuePackages}\nnpm pkg set scripts.work='node queue.mjs work'`);
    await tasks.run(
      `${tasks.install} --git --job 'npm run work' --job '17 3 1,15 * * date +%F >>/var/lib/tasks/dates'`,
    );
    await expectLives('begin one tasks');
    const filling = tasks.run('node queue.mjs fill');
    // Its failure is reported below, unless a step fails first.
    filling.catch(() => {});
    try {
      // With OVER=0s the new node starts beside the old one. Otherwise the old node ends first.
      expect(await tasks.push(release('two'))).toContain('serves all users');
      await expectLives('end one', 'begin two tasks');
      expect(await tasks.push(release('three'), 'main', '', '')).toContain('serves all users');
      await expectLives('end two', 'begin three tasks');
      await tasks.run('limpet rollback --previous');
      await expectLives('end three', 'begin two tasks');

      const readStatus = async () => JSON.parse(await tasks.run('limpet status --json'));
      const before = await readStatus();
      await host.run(`kill -9 ${before.supervisor.pid}`);
      await host.until('cd /srv/tasks\nlimpet status');
      expect((await readStatus()).jobs[0]).toMatchObject({ state: 'running', pid: before.jobs[0].pid });
      await upgrade('tasks');
      await expectLives('end two', 'begin two tasks');
    } finally {
      await host.run('touch /run/filled');
    }
    const { added, begun, done } = JSON.parse(await filling);
    process.stdout.write(`${added.length} tasks were added, ${begun.length} begun and ${done.length} done\n`);
    expect(added.length).toBeGreaterThan(0);
    expect([begun.sort(), done.sort()]).toEqual([added.sort(), added]);

    await tasks.run('limpet restart j2');
    await host.until('grep -Ex "[0-9-]{10}" /var/lib/tasks/dates');
    await tasks.run('systemctl stop tasks');
    await expectLives('end two');
    await host.refusal('pgrep -u tasks');
    await tasks.run('limpet service uninstall');
  });
});

describe('a service of a login', () => {
  const notes = appAt(host, '/srv/people/ann/notes', 8110);

  test('is upgraded by root, with its only node, and not by the login', async () => {
    await host.run('mkdir /srv/people\nuseradd -m -b /srv/people ann');
    await notes.create(former);
    await notes.run(`chown -R ann: .\n${notes.install} --user ann`);
    expect(await notes.get('/')).toBe('visit 1');
    await notes.run(`${installNew}\nchown -R ann: .`);
    expect(await notes.refusal('runuser -u ann -- /usr/local/bin/limpet upgrade')).toContain('use sudo');
    await host.underLoad('http://127.0.0.1:8110/', () => upgrade('notes'));
    expect(await notes.get('/')).toBe('visit 2');
    await notes.run('limpet service uninstall');
  });
});

describe('a service in front of two upstreams', () => {
  const front = appAt(host, '/srv/front', 8120);

  test('keeps the pins that it has learned', async () => {
    await front.create(former);
    // Each has its sessions in its own memory, as a Tomcat has.
    for (const port of [8125, 8126]) {
      await host.run(`systemd-run --unit stand-in-${port} -E PORT=${port} -p WorkingDirectory=/srv/front node app.mjs`);
      await host.until(`curl -fsS http://127.0.0.1:${port}/secret`);
    }
    const upstreams = '--upstream a=http://127.0.0.1:8125 --upstream b=http://127.0.0.1:8126';
    await front.run(
      `npx limpet service install ${upstreams} --stickiness 'learn;cookie=connect.sid' --port 8120 --admin-port 8121`,
    );
    const visitAll = (): Promise<string> =>
      host.run(
        'for user in {1..24}; do curl -fsS -b ~/user$user -c ~/user$user http://127.0.0.1:8120/; done | sort -u',
      );
    expect(await visitAll()).toBe('visit 1');
    await front.run(installNew);
    await host.underLoad('http://127.0.0.1:8120/', () => upgrade('front'));
    expect(await visitAll()).toBe('visit 2');
    await front.run('limpet service uninstall\nsystemctl stop stand-in-*');
  });
});

describe('an upgrade that cannot go on', () => {
  const blog = appAt(host, '/srv/blog', 8130);
  const failure = async (): Promise<string> => (await blog.refusal('limpet upgrade')).replace(/\s+/g, ' ');
  /** Also expects that every process has stayed. */
  async function refusal(): Promise<string> {
    const supervisor = 'systemctl show -p MainPID blog';
    const [before, message] = [await host.run(supervisor), await failure()];
    expect([await host.run(supervisor), message]).toEqual([before, expect.stringContaining('Nothing was changed')]);
    return message;
  }
  let visits = 0;
  const expectSession = async (): Promise<void> => expect(await blog.get('/')).toBe(`visit ${++visits}`);

  test('changes nothing during a canary, a test or a deploy', async () => {
    await blog.create(former);
    await blog.run(
      `echo '{}' >limpet.config.json\nnpx limpet service install app.mjs --nodes 2 --port 8130\n${installNew}`,
    );
    await expectSession();
    await blog.run('limpet canary start app.mjs');
    expect(await refusal()).toContain('the canary v2 runs');
    await blog.run('limpet canary recall v2');
    const deploy = blog.run(
      "limpet deploy --over 10m --test 'touch /run/testing; until [ -e /run/tested ]; do sleep 0.2; done'",
    );
    const rolledBack = expect(deploy).rejects.toThrow('rolled back');
    await host.until('test -e /run/testing');
    expect(await refusal()).toContain('is being tested');
    await host.run('touch /run/tested');
    await host.until(`limpet status --json | grep '"rollout":{'`);
    expect(await refusal()).toContain('users are moving from v1');
    await blog.run('limpet rollback');
    await rolledBack;
  });

  test('changes nothing for a Node that is too old, a Limpet of another contract, or a wrong setting', async () => {
    host.write(
      '/srv/old-node',
      '#!/bin/sh\nexec /srv/own-node --import=\'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"18.20.0"})\' "$@"\n',
    );
    host.write(
      '/etc/systemd/system/blog.service.d/override.conf',
      '[Service]\nExecStart=\nExecStart=/srv/old-node -- /srv/blog/node_modules/limpet/bin/limpet.js start app.mjs\n',
    );
    await host.run('chmod 755 /srv/old-node');
    expect(await refusal()).toMatch(/does not run with \/srv\/old-node: .* this is 18\.20\.0/);
    await host.run('rm -r /etc/systemd/system/blog.service.d');

    const setContract = (from: number, to: number) =>
      host.run(`sed -i 's/"contract":${from}/"contract":${to}/' /var/lib/blog/limpet/cluster.json`);
    await setContract(3, 2);
    expect(await refusal()).toMatch(/cannot work with the processes of Limpet 4\.0\.0\. Run: systemctl restart blog/);
    await setContract(2, 3);

    host.write('/srv/blog/limpet.config.json', '{ "drainTime": "soon" }');
    expect(await refusal()).toContain('soon');
    host.write('/srv/blog/limpet.config.json', '{}');
  });

  test('stops at a supervisor, a balancer or an app that does not start, and fails no request', async () => {
    const balancer = '/srv/blog/node_modules/limpet/packages/limpet/bundle/balancer-main.js';
    await host.underLoad('http://127.0.0.1:8130/', async () => {
      host.write('/srv/blog/limpet.config.json', '{ "adminPort": 8130 }');
      expect(await failure()).toMatch(/the new supervisor does not start.*8130.*keep serving/);
      host.write('/srv/blog/limpet.config.json', '{}');
      await host.until('systemctl is-active blog');

      await host.run(`cp ${balancer} /srv/balancer\necho 'throw new Error("half installed")' >${balancer}`);
      expect(await failure()).toMatch(/a new b1 does not start: Error: half installed.*keep serving/);
      expect(await host.run(`cp /srv/balancer ${balancer}\nlimpet status`)).toMatch(
        /has stopped.*still runs Limpet 4\.0\.0/s,
      );

      await blog.run(`cp app.mjs /srv/blog.mjs\necho 'throw new Error("built for another Node")' >app.mjs`);
      expect(await failure()).toMatch(/does not start: Error: built for another Node.*keep serving/);
    });
    await expectSession();
  });

  test('works after the repair and after a Ctrl-C at each step, and names a setting that needs a restart', async () => {
    await blog.run('cp /srv/blog.mjs app.mjs');
    host.write('/srv/blog/limpet.config.json', '{ "balancers": 2, "deadline": "20s" }');
    await host.underLoad('http://127.0.0.1:8130/', async () => {
      for (const step of ['replacing the supervisor', 'balancers', 'left to restart']) {
        const pressCtrlC = `until grep -qs '${step}' /run/tty; do sleep 0.05; done; printf '\\3'; sleep 1`;
        await host.attempt(`rm -f /run/tty\n{ ${pressCtrlC}; } | script -qefc 'limpet upgrade' /run/tty`);
        expect(await host.run('cat /run/tty')).not.toMatch(/has changed from|has new processes/);
        await host.until('systemctl is-active blog');
        expect(await host.run('find /run/systemd/system -name "zz-*"')).toBe('');
      }
      expect(await upgrade('blog')).toContain(
        '--deadline: was 10s, now 20s; not applied until: systemctl restart blog',
      );
    });
    await expectSession();
  });
});

describe('an upgrade of a service that its owner has changed', () => {
  const forum = appAt(host, '/srv/forum', 8150);
  const supervisor = (): Promise<string> => host.run('systemctl show -p MainPID forum');
  const override = (lines: string): void =>
    host.write('/etc/systemd/system/forum.service.d/override.conf', `[Service]\n${lines}\n`);
  const command = 'limpet upgrade --run-dir /var/lib/forum/limpet';
  async function refusal(): Promise<string> {
    const [before, message] = [await supervisor(), await forum.refusal(command)];
    expect(await supervisor()).toBe(before);
    return message.replace(/\s+/g, ' ');
  }

  test('keeps the supervisor for PrivateTmp, and for NODE_OPTIONS that Node refuses', async () => {
    await forum.create();
    const hang = "app.get('/hang', (_req, res) => res.write('begun'));";
    await forum.run(`echo "${hang}" >>app.mjs\ncp app.mjs /srv/forum.mjs`);
    override('PrivateTmp=yes');
    await forum.run(`${forum.install.replace('--nodes 1', '--nodes 2')} --stop-timeout 2s --drain-time 1s`);
    expect(await refusal()).toContain('has PrivateTmp');
    override('');
    await host.run('systemctl daemon-reload\nsystemctl restart forum');
    override('Environment="NODE_OPTIONS=--no-deprecation --no-such-option"');
    expect(await refusal()).toMatch(/NODE_OPTIONS of forum: .*--no-such-option/);
    override('Environment=NODE_OPTIONS=--no-deprecation');
  });

  test('refuses code that has failed its test, and names a later edit and the requests that it cuts', async () => {
    await forum.run('echo "// refused" >>app.mjs');
    await forum.refusal('limpet deploy --run-dir /var/lib/forum/limpet --test false');
    expect(await refusal()).toContain('/srv/forum/app.mjs has changed for a version that has failed its test');
    await forum.run('cp /srv/forum.mjs app.mjs');
    // Each request is cut, first by the old balancer and then by an old worker.
    const hanging = host.run(
      'until [ -e /run/forum ]; do curl -sN http://127.0.0.1:8150/hang >>/run/hang || true; done',
    );
    await host.until('grep begun /run/hang');
    const output = await forum.run(command).finally(() => host.run('touch /run/forum\nsystemctl restart forum'));
    await hanging;
    expect(output).toContain('warning: /srv/forum/app.mjs has changed since the workers started');
    expect(output).toContain('warning: 1 running request was aborted after 2 s');
    expect(output).toMatch(/warning: n\d: 1 request was cut after 1 s \(--drain-time\): GET \/hang/);
  });

  test('is complete in the status once a restart has replaced the workers that a failure has left', async () => {
    const status = 'limpet status --run-dir /var/lib/forum/limpet';
    await forum.run(`echo 'throw new Error("broken")' >app.mjs`);
    await forum.refusal(command);
    expect(await host.run(status)).toContain('has stopped');
    await forum.run('cp /srv/forum.mjs app.mjs\nlimpet restart --run-dir /var/lib/forum/limpet');
    await host.until(`${status} | grep 'is complete'`);
    await forum.run('limpet service uninstall --name forum');
  });
});
