import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Services of apps with a private .env, uploads and SQLite, on one host. Each has its own name and ports. */

const host = new TestHost();
beforeAll(() => host.boot().then(() => host.run('apt-get install -y git')), setupMs);
afterAll(() => host.remove(), setupMs);

/** The names, owners and modes of all that an install may change. */
const machineState = (folder: string): Promise<string> =>
  host.run(
    `find /etc/systemd/system /etc/limpet /usr/local ${folder} -name node_modules -prune -o -printf '%p %u %g %m %l\\n' | sort\ngetfacl -sp ${folder} ${folder}/.env\nls /var/lib\ncat /etc/passwd /etc/systemd/system/*.socket`,
  );

describe('an app with files of its own', () => {
  const blog = appAt(host, '/srv/blog', 8100);

  test('reads its private files, which stay closed to other users', async () => {
    await blog.create();
    await blog.run(
      'umask 077\necho "idle: 1h" >limpet.config.yaml\necho A=1 >/etc/blog.env\nopenssl rand -hex 32 >keys',
    );
    const output = await blog.run(`${blog.install} --env-file /etc/blog.env --secret-file keys`);
    expect(output).toContain(
      'uploads is read-only for the app. If it writes there, run: limpet service install --name blog --writable uploads',
    );
    expect(await blog.get('/secret')).toBe('private');
    for (const file of ['.env', 'limpet.config.yaml', '/etc/blog.env', 'keys'])
      await blog.run(`! runuser -u nobody -- test -r ${file}`);
  });

  test('has the remedy in the journal when a write is refused', async () => {
    await host.attempt('curl -X PUT -d a http://127.0.0.1:8100/uploads/a');
    await host.until('journalctl -u blog -p warning | grep "may not write uploads/a.*--name blog --writable uploads"');
  });

  test('writes what --writable names, and nothing of its code', async () => {
    for (const path of ['.', 'app.mjs', 'node_modules', '/etc', '../shop'])
      expect(await blog.refusal(`limpet service install --writable ${path}`, 2)).toContain('--writable');
    await blog.run('limpet service install --writable uploads/ --writable shop.db');
    expect([await blog.put('/uploads/a'), await blog.put('/rows/a'), await blog.get('/rows')]).toEqual([
      'saved',
      'saved',
      'a',
    ]);
    expect(await blog.run('runuser -u blog -- find . -writable ! -path "./uploads*" | sort')).toBe('./keys\n./shop.db');
  });

  test('has the remedy in the journal when a private file was replaced, or SQLite is refused', async () => {
    await blog.run('install -m 600 /dev/null uploads/late\nchmod a-w shop.db\nsystemctl restart blog');
    await blog.get('/uploads/late');
    await host.until('journalctl -u blog -p warning | grep "may not read uploads/late.*limpet service install"');
    await blog.put('/rows/refused');
    await host.until('journalctl -u blog -p warning | grep "SQLite cannot write.*--writable"');
    await blog.run('limpet service install');
    expect([await blog.get('/secret'), await blog.put('/rows/b'), await blog.get('/rows')]).toEqual([
      'private',
      'saved',
      'a b',
    ]);
  });

  test('is as it was after an install that fails, with its sessions and files', async () => {
    expect(await blog.get('/')).toBe('visit 1');
    await blog.run('echo \'throw new Error("broken")\' >broken.mjs');
    const before = await machineState('/srv/blog');
    const said = await blog.refusal(
      `${blog.install.replace('app.mjs', 'broken.mjs')} --env-file /etc/blog.env --secret-file keys --git --port 8102 --admin-port 8103 --writable logs`,
    );
    expect(said).toMatch(/does not serve.*broken.*blog serves as before/s);
    expect(await machineState('/srv/blog')).toBe(before);
    expect([await blog.get('/'), await blog.get('/uploads/a'), await blog.get('/rows')]).toEqual([
      'visit 2',
      'bytes of /uploads/a',
      'a b',
    ]);
    expect(await host.run('ls -A /var/lib/blog')).toBe('limpet\nshared');
  });

  test('keeps its ports from another service, also while it is stopped', async () => {
    const second = appAt(host, '/srv/second', 8100);
    await second.create();
    await host.run('systemctl stop blog');
    const before = await machineState('/srv/second');
    const said = await second.refusal(`${second.install} --host 0.0.0.0`);
    expect(said).toContain('0.0.0.0:8100 belongs to the service blog: choose another --port');
    expect(said).toContain('127.0.0.1:8101 belongs to the service blog: choose another --admin-port');
    expect(await second.refusal(`${second.install} --port 22 --admin-port 8105`)).toContain('another program listens');
    await second.run('echo \'throw new Error("broken")\' >app.mjs');
    const broken = `${second.install} --port 8104 --admin-port 8105 --git`;
    expect(await second.refusal(broken)).toMatch(/broken.*Nothing was changed/s);
    expect(await machineState('/srv/second')).toBe(before);
    await host.run('systemctl start blog');
  });

  test('serves the file that the install names, and not an earlier deploy', async () => {
    await blog.run("sed s/'visit '/'deployed '/ app.mjs >new.mjs\nlimpet deploy new.mjs --over 0s");
    expect(await blog.run('limpet service install --session-sync 1s')).toContain('runs   /srv/blog/new.mjs');
    expect(await blog.get('/')).toBe('deployed 3');
    expect(await blog.run(`${blog.install} --env-file /etc/blog.env --secret-file keys --drop session-sync`)).toContain(
      'runs   /srv/blog/app.mjs',
    );
    expect(await blog.get('/')).toBe('visit 4');
  });

  test('runs with a Node that was replaced, after the next install', async () => {
    await blog.run('cp /usr/bin/node /usr/bin/node.new\nmv /usr/bin/node.new /usr/bin/node\nlimpet service install');
    expect(await host.run('readlink /proc/$(systemctl show --value -p MainPID blog)/exe')).toBe('/usr/bin/node');
  });

  test.each(['/etc/blog.env', '/srv/blog/node_modules/limpet', '/usr/bin/node'])(
    'fails waiting requests while %s is missing, and serves when it is back',
    async (path) => {
      await host.run(`mv ${path} /srv/away\n! systemctl restart blog`);
      // curl's own limit has the code 28.
      const { code } = await host.attempt('curl -m 100 http://127.0.0.1:8100/secret');
      await host.run(`mv /srv/away ${path}`);
      expect([7, 52, 56]).toContain(code);
      expect(await host.until('curl -fsS http://127.0.0.1:8100/secret')).toBe('private');
    },
  );

  test('lets root change flags when the app owns its code, and root runs none of that code', async () => {
    await blog.run('chown -R blog .\nlimpet service install');
    await blog.run(`echo 'if (process.getuid() === 0) process.exit(77);' >>node_modules/limpet/bin/limpet.js`);
    expect(await blog.run('limpet service install --session-sync 2s\nlimpet status')).toContain('blog serves on');
    await blog.run('limpet service uninstall\ntest ! -e /usr/local/lib/limpet/blog');
  });
});

describe('the data and the secrets of a service', () => {
  const app = appAt(host, '/srv/diary', 8170);
  const files = ['.env', 'uploads/a', 'shop.db', '/var/lib/diary/shared/shop.db'];
  const readableBy = (user: string, paths = files): Promise<string> =>
    app.run(`for path in ${paths.join(' ')}; do ! runuser -u ${user} -- test -r $path || echo $path; done`);

  test('that 4.0.0 has left open are closed by the next install, which keeps what a group has been granted', async () => {
    await app.create('/srv/4.0.0.tgz');
    await app.run(
      [
        'chmod 644 .env && echo "idle: 1h" >limpet.config.yaml && echo A=1 | tee /etc/diary.env .env.committed >team.env',
        'mkdir -p inner && echo B=1 >inner/.env && git init -q && git add .env.committed',
        `${app.install} --writable uploads --writable shop.db --env-file /etc/diary.env`,
        'groupadd team && useradd -G team mate && chgrp team uploads team.env',
      ].join('\n'),
    );
    expect([await app.put('/uploads/a'), await app.put('/rows/a')]).toEqual(['saved', 'saved']);
    expect(await readableBy('nobody')).toBe(files.join('\n'));

    const upgraded = await app.run(`npm install /srv/shop/${tarballName}\nnpx limpet upgrade`);
    expect(upgraded.replace(/\s+/g, ' ')).toContain('all users can read /var/lib/diary. To make');
    const output = await app.run('npx limpet service install');
    expect(/made private: (.*)/.exec(output)?.[1]?.split(', ').sort()).toEqual([
      '.env',
      '.env.committed',
      '/var/lib/diary',
      'inner/.env',
      'team.env',
      'uploads',
    ]);
    expect(output).toContain('warning: all users can read /etc/diary.env. Limpet does not change permissions outside');
    expect(await app.run('stat -c %a:%G /etc/diary.env team.env')).toBe('644:root\n640:team');
    expect([await readableBy('diary', ['team.env']), await readableBy('mate', ['team.env'])]).toEqual([
      'team.env',
      'team.env',
    ]);
    await host.run('systemctl restart diary');
    expect([await readableBy('nobody'), await readableBy('mate')]).toEqual(['', 'uploads/a']);
    expect([await app.get('/secret'), await app.put('/uploads/b'), await app.get('/rows')]).toEqual([
      'private',
      'saved',
      'a',
    ]);
    expect(await app.run('runuser -u diary -- find . -maxdepth 1 -type f -writable')).toBe('');
  });

  test('stay closed after a push, which still updates the committed env and configuration files', async () => {
    await app.run('rm team.env\nlimpet service uninstall');
    await app.run(`${app.install} --writable uploads --writable shop.db --git`);
    expect(await app.run('limpet service install')).not.toContain('made private');
    const shared = await host.run('cat /var/lib/diary/shared.txt');
    expect(shared.split('\n').sort()).toEqual(['.env', '?limpet.config.yaml', 'inner/.env', 'shop.db', 'uploads']);
    await app.push('echo A=2 >.env.committed\necho "idle: 2h" >limpet.config.yaml');
    expect(await host.run('cd /var/lib/diary/current\ncat .env.committed limpet.config.yaml')).toBe('A=2\nidle: 2h');
    expect(await readableBy('nobody', [...files, '/var/lib/diary/current/.env.committed'])).toBe('');
    await app.run('limpet service uninstall');
  });

  const sharedBy = async (name: string): Promise<readonly string[]> =>
    (await host.run(`cat /var/lib/${name}/shared.txt`)).split('\n').sort();

  test('go to the new user if the service is installed again with another name, and pushes still update them', async () => {
    const [draft, journal] = [appAt(host, '/srv/draft', 8170), appAt(host, '/srv/journal', 8170)];
    await draft.create();
    await draft.run('echo A=1 | tee .env.committed >.env.private\ngit init -q && git add .env.committed .env.private');
    await draft.run('chmod 644 .env && chmod 600 .env.private && echo "idle: 1h" >limpet.config.yaml');
    await draft.run(`${draft.install}\nlimpet service uninstall\ncp -r . /srv/journal`);
    await journal.run(`${journal.install} --git\nlimpet service install`);
    expect(await journal.get('/secret')).toBe('private');
    expect(await sharedBy('journal')).toContain('?limpet.config.yaml');
    await journal.push('echo A=2 >.env.committed');
    expect(await host.run('cat /var/lib/journal/current/.env.committed')).toBe('A=2');
    await journal.run('limpet service uninstall');

    await draft.run(`${draft.install} --name sketch --git`);
    expect(await sharedBy('sketch')).toEqual(['.env', '.env.private', '?limpet.config.yaml', 'uploads']);
    await draft.run('limpet service uninstall');
  });

  test('that 5.0.0 has closed survive an upgrade, a push, sed -i and a reboot', async () => {
    const log = appAt(host, '/srv/log', 8170);
    await log.create('/srv/5.0.0.tgz');
    await log.run(`echo A=1 >.env.committed && echo "idle: 1h" >limpet.config.yaml && echo key >signing && chmod 640 signing
      echo signing >>.gitignore && git init -q && git add .env.committed && useradd writer && chown -R writer: .
      ${log.install} --writable uploads --writable shop.db\ngrep .env.committed /var/lib/log/closed.json`);
    expect([await log.put('/rows/a'), await log.get('/')]).toEqual(['saved', 'visit 1']);

    await log.run(`npm install /srv/shop/${tarballName}\nnpx limpet upgrade`);
    await log.run('npx limpet service install --git\nlimpet service install\ntest ! -e /var/lib/log/closed.json');
    expect(await sharedBy('log')).toEqual(['.env', '?limpet.config.yaml', 'shop.db', 'signing', 'uploads']);
    expect(await log.push('echo A=2 >.env.committed\necho "idle: 2h" >limpet.config.yaml')).not.toContain('exited');
    await log.run('runuser -u writer -- sed -i s/private/private/ .env');
    await host.reboot();
    expect(await host.run('cd /var/lib/log/current\ncat .env.committed limpet.config.yaml')).toBe('A=2\nidle: 2h');
    expect([await log.get('/secret'), await log.get('/rows'), await log.get('/')]).toEqual(['private', 'a', 'visit 2']);
    await log.run('! runuser -u nobody -- test -r .env\nlimpet service uninstall');
  });

  describe('with a .env that its owner edits', () => {
    const notes = appAt(host, '/srv/notes', 8170);
    const remedy = /may\s+not\s+read\s+\/srv\/notes\/\.env.*service\s+install/s;

    test('stay readable for the app after sed -i', async () => {
      await notes.create();
      await notes.run(`useradd editor && chmod 644 .env && chown -R editor: .
        ${notes.install} --writable uploads --job 'queue: sleep 1000' --job 'report: 17 3 1 1 * touch uploads/ran'`);
      await notes.run('runuser -u editor -- sed -i s/private/changed/ .env\nlimpet restart');
      expect([await notes.get('/secret'), await notes.run('stat -c %U:%G .env')]).toEqual(['changed', 'editor:editor']);
    });

    test('start no new process after chmod 600, and the old ones keep running', async () => {
      const pids = (): Promise<string> => host.run('pgrep -u notes -f "app.mjs|sleep 1000"');
      const before = await pids();
      await notes.run('chmod 600 .env');
      for (const command of ['restart', 'restart --no-trial', 'restart queue', 'restart report', 'deploy', 'run true'])
        expect(await notes.refusal(`limpet ${command}`), command).toMatch(remedy);
      expect([await pids(), await notes.get('/secret')]).toEqual([before, 'changed']);
      await notes.run('limpet kill queue');
      await host.until('journalctl -u notes | grep "queue cannot be started.*may not read"');
      await notes.run('! systemctl restart notes\ntest ! -e uploads/ran');
      await notes.run('limpet service install');
      expect([await notes.get('/secret'), await notes.run('getfacl -c .env | grep ^group')]).toEqual([
        'changed',
        'group::---',
      ]);
    });

    test('start after chmod 600 if the unit loads that file', async () => {
      host.write('/etc/systemd/system/notes.service.d/env.conf', '[Service]\nEnvironmentFile=/srv/notes/.env\n');
      await notes.run('chmod 600 .env\nsystemctl daemon-reload\nsystemctl restart notes\nlimpet restart');
      expect(await notes.get('/secret')).toBe('changed');
      await notes.run('rm -r /etc/systemd/system/notes.service.d\nlimpet service uninstall');
    });

    test('fail an install that cannot let the app read it', async () => {
      await notes.run('mv .env env && install -m 600 env .env');
      expect(await notes.refusal(notes.install)).toMatch(
        /cannot start until its user can read.*replace it with a copy/s,
      );
      await notes.run('mv env .env');
    });

    test('start no --as-is command after chmod 600', async () => {
      await notes.run(
        `npx limpet service install --as-is 'node app.mjs' --port 8170 --admin-port 8171\nchmod 600 .env`,
      );
      expect(await notes.refusal('limpet restart')).toMatch(remedy);
      await notes.run('! systemctl restart notes\nlimpet service uninstall');
    });
  });
});

describe('two sites on one server', () => {
  const [till, wine] = [appAt(host, '/srv/till/server', 8180), appAt(host, '/srv/wine', 8182)];
  const files = '/srv/till/.git/config /srv/till/server/app.mjs /srv/till/server/config/production.json';
  const countReadable = async (user: string, paths = files): Promise<number> =>
    Number(await host.run(`for path in ${paths}; do ! runuser -u ${user} -- test -r $path || echo; done | wc -l`));
  const warning = /other\s+sites\s+\(wine\)\s+can\s+read\s+\/srv\/till/;

  test("cannot read each other's checkouts, without a restart, and other users notice no change", async () => {
    await till.create();
    await till.run(
      `mkdir config && echo {} >config/production.json && git init -q .. && git add app.mjs\n${till.install} --name till`,
    );
    const started = await host.run('systemctl show -p InvocationID till');
    await wine.create();
    await host.run('mv /usr/bin/getfacl /srv');
    expect(await wine.refusal(wine.install).finally(() => host.run('mv /srv/getfacl /usr/bin'))).toMatch(
      /apt-get\s+install\s+acl.*Nothing was changed/s,
    );
    await wine.run(wine.install);
    expect(await Promise.all(['till', 'wine', 'www-data'].map((user) => countReadable(user)))).toEqual([3, 0, 3]);
    expect(await countReadable('till', '/srv/wine/app.mjs')).toBe(0);
    expect(await host.run('systemctl show -p InvocationID till')).toBe(started);
    for (const user of ['till', 'wine'])
      expect(await host.run(`cd /\nrunuser -u ${user} -- limpet status --service ${user}`)).toContain('n1');
  });

  test('stay apart after chmod 755, and the status warns after chmod 705 until the next install of either', async () => {
    expect(await till.run('chmod 755 ..\nlimpet status')).not.toMatch(warning);
    expect(await countReadable('wine')).toBe(0);
    expect(await till.run('chmod 705 ..\nlimpet status')).toMatch(warning);
    expect(await host.run('cd /\nlimpet status')).toMatch(warning);
    await wine.run('limpet service install');
    expect([await countReadable('wine'), await countReadable('www-data')]).toEqual([0, 3]);
    expect(await till.run('limpet status')).not.toMatch(warning);
  });

  test('both keep their access if one is inside the checkout of the other, or names a folder of it', async () => {
    await wine.run(
      'mkdir /srv/till/public && echo page >/srv/till/public/a.txt\nlimpet service install --static /srv/till/public',
    );
    expect(await wine.get('/a.txt')).toBe('page');
    await wine.run('limpet service install --drop static');
    expect(await countReadable('wine')).toBe(0);
    await wine.run(`limpet service uninstall\ncp -a /srv/wine /srv/till/wine\ncd /srv/till/wine\n${wine.install}`);
    expect([await wine.get('/secret'), await countReadable('wine')]).toEqual(['private', 3]);
    await host.run('limpet service uninstall --service wine');
  });

  test('lock out no user that a site gets later, and forget an uninstalled one', async () => {
    await wine.run(`${wine.install}\nlimpet service install --user till`);
    expect(await wine.get('/secret')).toBe('private');
    await wine.run(`limpet service uninstall\nchown -R wine: /var/lib/wine\n${wine.install}`);
    expect(await countReadable('wine')).toBe(0);
    expect(await wine.run('limpet service uninstall >/dev/null\ngetfacl -c /srv/till')).not.toContain('wine');
  });

  test('are kept apart inside a checkout that tracks neither', async () => {
    await wine.run(`git init -q /srv\n${wine.install}\nrm -r /srv/.git`);
    expect(await countReadable('till', '/srv/wine/app.mjs')).toBe(0);
    await wine.run('limpet service uninstall');
  });

  test('need a chmod on a file system without ACLs', async () => {
    await host.run(
      'mkdir /srv/plain && mount -t ramfs -o mode=755 ramfs /srv/plain && mkdir -p /srv/plain/site/public',
    );
    const install =
      'cd /srv/plain/site\nnode /srv/wine/node_modules/limpet/bin/limpet.js service install --static public --port 8184 --admin-port 8185';
    const [, remedy = ''] = /run: (.*)/.exec(await host.refusal(install)) ?? [];
    await host.run(`${remedy}\n${install}`);
    expect([
      await countReadable('till', '/srv/plain/site/public'),
      await countReadable('site', '/srv/plain/site/public'),
    ]).toEqual([0, 1]);
    await host.run('limpet service uninstall --service site\nlimpet service uninstall --service till');
  });
});

describe('a site that is built under umask 027', () => {
  const pages = appAt(host, '/srv/pages', 8190);
  const build = 'rm -rf public && mkdir public && cp page.html public/index.html';

  test('publishes what the group may read, and shares neither its build nor a virtual environment', async () => {
    await host.run(`umask 027 && mkdir -p /srv/pages/{.venv,public/drafts} && cd /srv/pages && echo first | tee page.html >public/index.html
      echo note | tee public/tokens.txt public/drafts/offer.html >.venv/pyvenv.cfg && chmod g= public/{tokens.txt,drafts}
      printf 'public\\n.venv\\n' >.gitignore`);
    const output = await pages.run(
      `node /srv/wine/node_modules/limpet/bin/limpet.js service install --static public --port 8190 --admin-port 8191 --git --build '${build}'`,
    );
    expect(output.match(/warning.*/g)).toEqual([
      expect.stringContaining('public/drafts, /srv/pages/public/tokens.txt'),
    ]);
    expect(await Promise.all(['/', '/tokens.txt', '/drafts/offer.html'].map(pages.get))).toEqual([
      'first',
      expect.not.stringContaining('note'),
      expect.not.stringContaining('note'),
    ]);
    await host.run('git init -qb main /srv/pages-work && mkdir /var/lib/pages/.npm');
    await pages.push('echo second >page.html');
    expect(await pages.get('/')).toBe('second');
  });

  test('refuses a push whose build a shared path would discard', async () => {
    await host.run('echo public >>/var/lib/pages/shared.txt');
    expect(await pages.push('echo third >page.html')).toMatch(/own files in place of public.*git has exited with 1/s);
    expect(await pages.get('/')).toBe('second');
    await pages.run('limpet service uninstall');
  });
});

describe('a service with --git that 0.2.0 has installed', () => {
  const wiki = appAt(host, '/srv/wiki', 8110);

  test('gets all uploads, its database and its secret back from the next install', async () => {
    await wiki.create('/srv/0.2.0.tgz');
    await wiki.run(`chmod 644 .env\necho before >uploads/before\n${wiki.install} --git --env-file .env`);
    expect([await wiki.put('/uploads/first'), await wiki.put('/rows/first')]).toEqual(['saved', 'saved']);
    await wiki.push('mkdir uploads\ntouch uploads/.keep');
    expect([await wiki.put('/uploads/second'), await wiki.put('/rows/second')]).toEqual(['saved', 'saved']);
    expect(await wiki.get('/')).toBe('visit 1');

    const output = await wiki.run(`npm install /srv/shop/${tarballName}\nnpx limpet service install`);
    expect(output).toContain('all releases share .env, shop.db, uploads in /var/lib/wiki/shared');
    expect(await Promise.all(['before', 'first', 'second'].map((name) => wiki.get(`/uploads/${name}`)))).toEqual([
      'before',
      'bytes of /uploads/first',
      'bytes of /uploads/second',
    ]);
    expect([await wiki.get('/secret'), await wiki.get('/rows'), await wiki.get('/')]).toEqual([
      'private',
      'second',
      'visit 2',
    ]);
    // The first release had a database of its own.
    const [, other] = /the other is now (\S+shop\.db)/.exec(output) ?? [];
    const read = `console.log(new (require('libsql'))('${other}').prepare('select name from files').get().name)`;
    expect(await wiki.run(`node -e "${read}"`)).toBe('first');
    // No push has brought the new Limpet, and that is all that is left to say.
    expect((await wiki.run('limpet service install')).match(/.*(?:wrote|warning).*/g)).toEqual([
      expect.stringContaining('warning: wiki runs Limpet 0.2.0, and this command is'),
    ]);
  });

  test('says that a push to another branch deploys nothing', async () => {
    expect(await wiki.push('true', 'master')).toContain('Nothing was deployed: this push has changed master');
  });

  test('stops a push that lacks files of the app, and shares them when it is told to', async () => {
    await host.run('install -D -o wiki /etc/hostname /var/lib/wiki/current/pictures/ann');
    const output = await wiki.push('echo SECRET=pushed >.env\ngit -c safe.directory=* add -f .env');
    expect(output).toMatch(/would lack or reset.*\n.* pictures/);
    await wiki.run('limpet service install --shared pictures');
    expect(await wiki.push('true')).toContain('The pushed .env is not used');
    expect([await host.run('cat /var/lib/wiki/current/pictures/ann'), await wiki.get('/secret')]).toEqual([
      'host',
      'private',
    ]);
  });

  test('refuses a push after which it could not start again', async () => {
    const before = await host.run('readlink /var/lib/wiki/current');
    expect(
      await wiki.push('echo "envFile: lost.env" >limpet.config.yaml\necho "errorPages: lost" >>limpet.config.yaml'),
    ).toContain('could not start in this release');
    expect(await host.run('systemctl restart wiki\nreadlink /var/lib/wiki/current')).toBe(before);
    await wiki.run('limpet service uninstall');
  });
});

describe('the user of a service', () => {
  const ssh = (user: string, command: string): string =>
    `ssh -i ~/key -o StrictHostKeyChecking=no -o BatchMode=yes ${user}@localhost "${command}"`;
  beforeAll(() => host.run("ssh-keygen -q -t ed25519 -N '' -f ~/key"));

  test("can be a login, with that user's home and Node, who may log out", async () => {
    const notes = appAt(host, '/srv/people/ann/notes', 8120);
    const node = '/srv/people/ann/.nvm/bin/node';
    await host.run(
      `mkdir /srv/people\nuseradd -m -b /srv/people -s /bin/bash ann\ninstall -D /usr/bin/node ${node}\ninstall -D ~/key.pub ~ann/.ssh/authorized_keys`,
    );
    await notes.create();
    await host.run(`echo 'PATH=~/.nvm/bin:$PATH' >>~ann/.bashrc\nchown -R ann: ~ann\nchmod 700 ~ann`);
    expect(await notes.refusal(notes.install)).toContain('--user');
    expect(await notes.refusal(`${notes.install} --user anne`, 2)).toContain('there is no user "anne"');
    expect(await notes.run(`${notes.install} --user ann`)).not.toContain('warning');
    expect([await notes.get('/process'), await notes.put('/rows/a'), await notes.get('/')]).toEqual([
      `/srv/people/ann ${node}`,
      'saved',
      'visit 1',
    ]);
    expect(await host.run(`cd /\nlimpet service install --session-sync 1s\n${ssh('ann', 'limpet status')}`)).toContain(
      `with ${node}, as the user ann`,
    );
    expect(await host.run('cat /usr/local/bin/limpet')).not.toContain('/srv/people/ann');
    await host.until('test "$(loginctl show-user ann --value -p State)" = lingering');
    expect(await notes.get('/')).toBe('visit 2');
    await notes.run('limpet service uninstall');
  });

  test('can change, with the sessions and the data', async () => {
    const mail = appAt(host, '/srv/mail2', 8130);
    await mail.create();
    await mail.run(`${mail.install} --writable uploads --writable shop.db`);
    expect([await mail.put('/rows/a'), await mail.get('/')]).toEqual(['saved', 'visit 1']);
    await mail.run('useradd -m bob\nlimpet service install --user bob');
    expect([await mail.put('/rows/b'), await mail.put('/uploads/b'), await mail.get('/')]).toEqual([
      'saved',
      'saved',
      'visit 2',
    ]);
    await mail.run('pgrep -u bob -f app.mjs\nlimpet service uninstall');
  });

  test('can be root, whose commands then reach the cluster', async () => {
    const wiki = appAt(host, '/srv/wiki2', 8150);
    await wiki.create();
    await wiki.run(`timeout 120 ${wiki.install} --user root`);
    expect(await wiki.get('/')).toBe('visit 1');
    for (const command of ['limpet status', 'limpet check', 'systemctl reload wiki2', 'limpet deploy --over 0s'])
      await wiki.run(`timeout 60 ${command}`);
    expect(await wiki.get('/')).toBe('visit 2');
    await wiki.run('limpet service uninstall');
  });

  test('can be root for a service without an app, which root can then check', async () => {
    const front = appAt(host, '/srv/front', 8160);
    await front.create();
    const flags = '--upstream one=http://127.0.0.1:8162 --port 8160 --admin-port 8161 --user root';
    await front.run(`timeout 120 npx limpet service install ${flags}`);
    expect(await front.run('timeout 60 limpet check')).toContain('8160');
    await front.run('limpet service uninstall');
  });

  test('takes pushes with a key in the file that the install names, also if useradd has made no home', async () => {
    const docs = appAt(host, '/srv/docs', 8140);
    await docs.create();
    await host.run(
      `useradd --system docs\necho 'AuthorizedKeysFile %h/keys-of-%u' >/etc/ssh/sshd_config.d/keys.conf\nsystemctl restart ssh`,
    );
    const [, file] = /SSH key into (\S+),/.exec(await docs.run(`${docs.install} --git`)) ?? [];
    await host.run(
      `install -m 644 ~/key.pub ${file}\n${ssh('docs', "git-upload-pack '/var/lib/docs/repo.git'")} <<<0000`,
    );
  });
});
