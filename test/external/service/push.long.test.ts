import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Pushes to an app that writes files which the install could not know. The tests of a service go on from each other. */

const host = new TestHost();
beforeAll(() => host.boot().then(() => host.run('apt-get install -y git')), setupMs);
afterAll(() => host.remove(), setupMs);

/** Runs the command that a refused push has printed. */
async function shareAsTold(output: string): Promise<string> {
  const [, command = ''] = /as root: (.*?)\s*$/m.exec(output) ?? [];
  expect(command, output).toContain('limpet service install');
  return await host.run(`cd /\n${command}`);
}

const list = (state: string, paths: string): Promise<string> =>
  host.run(`cd ${state}\nfind ${paths} -name node_modules -prune -o -printf '%p %l\\n' | sort`);

describe('an app that makes its database after the install', () => {
  const app = appAt(host, '/srv/orders', 8100);
  const state = '/var/lib/orders';
  const asApp = (line: string): Promise<string> =>
    host.run(`cd ${state}/current\nrunuser -u orders -- sh -c '${line}'`);

  test('keeps that database, because the push stops, changes nothing, and prints the command that shares it', async () => {
    await app.create();
    await app.run(`${app.install} --git`);
    expect(await app.push('echo 1 >counter.json\nmkdir content\necho a >content/a.md')).toContain('serves all users');
    await app.put('/rows/a');
    const machine = async () => [
      await list(state, 'current releases shared made'),
      await host.run(`cat ${state}/repo.git/refs/heads/main`),
    ];
    const before = await machine();
    const output = await app.push('true');
    expect(output).toContain('limpet service install --name orders --shared shop.db ');
    expect(await machine()).toEqual(before);
    await shareAsTold(output);
    expect(await app.push('true')).toContain('serves all users');
    expect([await app.put('/rows/b'), await app.get('/rows')]).toEqual(['saved', 'a b']);
  });

  test('gets one line for logs, caches and build output', async () => {
    await asApp('mkdir logs .cache dist && echo a | tee logs/out .cache/a dist/a.js error.log');
    const output = await app.push('true');
    expect(output).toContain('serves all users');
    expect(output.split('\n').filter((line) => /logs|cache|dist|error\.log/.test(line))).toHaveLength(1);
  });

  test('stops for a changed tracked file and for new files, and goes on without those that the push names', async () => {
    await asApp('echo 2 >counter.json && mkdir -p "user files/1" && echo a >"user files/1/a"');
    expect(await app.push('true')).toContain("git push -o leave=counter.json -o 'leave=user files'");
    const output = await app.push('true', 'main', "-o 'leave=user files'");
    expect(output).toMatch(/--shared counter\.json\s*$/m);
    await shareAsTold(output);
    expect(await app.push('true', 'main', "-o 'leave=user files'")).toContain('serves all users');
    expect(await host.run(`cd ${state}\ncat current/counter.json 'previous/user files/1/a'`)).toBe('2\na');
  });

  test('has nothing in shared from a push that fails or is rolled back', async () => {
    await app.run('limpet service install --shared content');
    const before = await list(state, 'shared');
    const add = 'mkdir -p content/new\necho b >content/new/b.md';
    expect(await app.push(`${add}\nnpm pkg set scripts.build=false`)).toContain('the build has failed');
    expect(await list(state, 'shared')).toBe(before);
    expect(await app.push('npm pkg delete scripts\necho "throw 1" >>app.mjs')).toContain('was rolled back');
    expect(await list(state, 'shared')).toBe(before);
    expect(await app.push('cp /srv/orders/app.mjs .')).toContain('serves all users');
    expect(await host.run(`cat ${state}/shared/content/new/b.md`)).toBe('b');
  });

  test('keeps its uploads if the build replaces their link', async () => {
    await app.put('/uploads/a');
    expect(await app.push('npm pkg set scripts.build="rm uploads; mkdir uploads"')).toContain('serves all users');
    expect(await app.get('/uploads/a')).toBe('bytes of /uploads/a');
  });

  const supervisorFolder = 'readlink /proc/$(systemctl show --value -p MainPID orders)/cwd';
  /** Restarts the service as soon as the new nodes start. They wait for /run/go. */
  async function restartDuringPush(): Promise<string> {
    const wait = `(await import('node:fs')).writeFileSync('/dev/shm/starting', ''); while (!(await import('node:fs')).existsSync('/run/go')) await new Promise((done) => setTimeout(done, 50));`;
    host.write('/srv/wait.mjs', `${wait}\n`);
    await host.run('rm -f /run/go /dev/shm/starting');
    const pushing = app.push('cat /srv/wait.mjs /srv/orders/app.mjs >app.mjs');
    await host.until('test -e /dev/shm/starting');
    const pid = await host.run('systemctl show --value -p MainPID orders');
    await host.run('systemctl restart --no-block orders');
    await host.until(`test ! -e /proc/${pid}\ntouch /run/go`);
    return await pushing;
  }

  test('serves the old release after a restart during the push, and refuses that push', async () => {
    const before = await host.run(`readlink ${state}/current`);
    expect(await restartDuringPush()).toContain('Nothing was deployed');
    await host.until('systemctl is-active orders');
    expect([await host.run(supervisorFolder), await app.get('/rows')]).toEqual([before, 'a b']);
  });

  test('is told at the uninstall where its data is, and what userdel -r would delete', async () => {
    const output = await app.run('limpet service uninstall');
    for (const line of [
      `shop.db is at ${state}/shared/shop.db`,
      `uploads is at ${state}/shared/uploads`,
      '.env is at /srv/orders/.env',
    ])
      expect(output).toContain(line);
    expect(output).toMatch(
      /userdel -r orders would delete \/var\/lib\/orders, and with it content, counter.json, shop.db, uploads,/,
    );
  });
});

describe('an app that reads its file at the start, and saves it by rename when it ends', () => {
  const app = appAt(host, '/srv/notes', 8120);
  const notes = `import fs from 'node:fs';
import { createServer } from 'node:http';
let text = fs.existsSync('db.json') ? fs.readFileSync('db.json', 'utf8') : '';
const server = createServer((req, res) => res.end((text += req.url.slice(1)))).listen(process.env.PORT);
process.on('SIGTERM', () => {
  fs.writeFileSync('.db.json.tmp', text);
  fs.renameSync('.db.json.tmp', 'db.json');
  server.close();
});`;
  /** Without --over, the old process ends before the next one starts. */
  const push = (): Promise<string> => app.push('true', 'main', '', '');

  test('loses no edit in pushes and a rollback after the printed command', async () => {
    await app.create();
    host.write('/srv/notes/app.mjs', notes);
    await app.run(`${app.install} --git`);
    await app.get('/a');
    await host.run('systemctl restart notes');
    await shareAsTold(await push());
    for (const edit of ['b', 'c']) {
      await app.get(`/${edit}`);
      expect(await push()).not.toMatch(/db\.json|Nothing was deployed/);
    }
    expect(await app.get('/d')).toBe('abcd');
    await host.run(
      'cd /var/lib/notes\nrunuser -u notes -- ln -sfn "$(readlink previous)" current\nsystemctl restart notes',
    );
    expect(await app.get('/')).toBe('abcd');
    await push();
    await app.get('/e');
    expect(await app.run('limpet rollback --previous')).not.toContain('warning');
    expect(await app.get('/')).toBe('abcde');
  });

  test("keeps a database among its packages, and gets no script of root's, by the printed command", async () => {
    const file = '/var/lib/notes/current/node_modules/express/orders.db';
    await app.run('echo "#!/bin/sh" >nightly');
    await host.run(`echo rows | runuser -u notes -- tee ${file} /var/lib/notes/current/nightly`);
    await shareAsTold(await push());
    expect(await push()).not.toContain('Nothing was deployed');
    expect([await host.run(`cat ${file}`), await app.get('/')]).toEqual(['rows', 'abcde']);
    expect(await app.run("stat -c '%U %F' nightly")).toBe('root regular file');
    await app.run('test ! -L node_modules/express/orders.db\nlimpet service uninstall');
  });
});

describe('Django with --as-is', () => {
  const app = appAt(host, '/srv/polls', 8190);
  /** Its first page responds as load.mjs expects. */
  const site = (version: string): string => `from django.core.wsgi import get_wsgi_application
from django.conf import settings
from django.http import HttpResponse
from django.urls import path
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=['*'], SECRET_KEY='for tests only')
def visit(request):
    is_get = request.method == 'GET'
    visits = int(request.COOKIES.get('visits', 0)) + is_get
    response = HttpResponse('visit %d\\n' % visits if is_get else 'Cannot POST /')
    response.set_cookie('visits', visits)
    return response
urlpatterns = [path('', visit), path('version', lambda request: HttpResponse('${version}'))]
application = get_wsgi_application()
`;
  const pushSite = (version: string): Promise<string> => {
    host.write('/srv/polls.py', site(version));
    return app.push('cp /srv/polls.py .\nrm -f app.mjs', 'main', '', '1s');
  };
  const gunicorns = (): Promise<string> => host.run("grep -lsa 'polls:applicatio[n]' /proc/[0-9]*/cmdline || true");

  test('runs as a service, takes a tested push and a rollback without a failed request, and leaves no process', async () => {
    await host.run('apt-get install -y gunicorn python3-django');
    await app.create();
    host.write('/srv/polls/polls.py', site('one'));
    const start = "--as-is 'gunicorn -b 127.0.0.1:$PORT polls:application' --preset django --nodes 2";
    const test = "--test 'curl -fsS $BASE_URL/version | grep -v broken'";
    await app.run(`npx limpet service install ${start} --port 8190 --admin-port 8191 --git ${test}`);
    expect(await app.get('/version')).toBe('one');
    await host.underLoad('http://127.0.0.1:8190/', async () => {
      expect(await pushSite('two')).toContain('serves all users');
      expect(await pushSite('broken')).toContain('the test has failed');
      expect(await pushSite('three')).toContain('serves all users');
      expect(await app.get('/version')).toBe('three');
      await app.run('limpet rollback --previous');
      await host.run('systemctl restart polls');
    });
    expect(await app.get('/version')).toBe('two');
    expect(await gunicorns()).not.toBe('');
    await host.run('systemctl stop polls');
    expect(await gunicorns()).toBe('');
  });
});

describe('a folder of migrations that 0.3.0 has taken for data', () => {
  const app = appAt(host, '/srv/ledger', 8110);
  const read = (path: string): Promise<string> => host.run(`cd /var/lib/ledger/current\ncat ${path}`);

  test('is code again after the next install, and keeps the data in it', async () => {
    await app.create('/srv/0.3.0.tgz');
    await app.run(`mkdir db\necho one >db/001.sql\necho rows >db/rows.json\n${app.install} --git`);
    const broken = 'mkdir db\necho one >db/001.sql\necho wrong >db/002.sql\necho "throw 1" >>app.mjs';
    expect(await app.push(broken)).toContain('was rolled back');
    expect(await read('db/002.sql')).toBe('wrong');
    await app.run(`npm install /srv/shop/${tarballName}\nnpx limpet service install`);
    const output = await app.push('cp /srv/ledger/app.mjs .\necho right >db/002.sql');
    expect(output).toContain('serves all users');
    expect(await read('db/001.sql db/002.sql db/rows.json')).toBe('one\nright\nrows');
    // No push has brought the new Limpet, and that is all that is left to say.
    expect((await app.run('limpet service install')).match(/.*(?:wrote|warning).*/g)).toEqual([
      expect.stringContaining('warning: ledger runs Limpet 0.3.0, and this command is'),
    ]);
    expect(await read('db/002.sql db/rows.json')).toBe('right\nrows');
  });
});

describe('an app in a clone on another file system than /var', () => {
  const app = appAt(host, '/srv/wiki', 8130);
  const state = '/var/lib/wiki';
  const git = 'git -c user.name=test -c user.email=test@localhost';
  const readData = async (): Promise<readonly string[]> => [await app.get('/rows'), await app.get('/uploads/a')];

  test("has its configuration run by the file's owner, not by root, before the service has a user", async () => {
    await app.create();
    await host.run('cd /srv\nmv wiki moved\nmkdir wiki\nmount -t tmpfs none wiki\ncp -aT moved wiki\nuseradd editor');
    await app.run(
      `echo 'throw new Error("uid " + process.getuid())' >limpet.config.mjs\nchown editor limpet.config.mjs`,
    );
    expect(await app.refusal(app.install, 2)).toContain(
      `as the user editor: Error: uid ${await host.run('id -u editor')}`,
    );
    await app.run('rm limpet.config.mjs');
  });

  test('has its data in the old place after an install for pushes that fails', async () => {
    await app.run(
      `echo fonts >>.gitignore\nmkdir fonts\necho a >fonts/a.woff\ngit init -q\ngit add -A\n${git} commit -qm a`,
    );
    await app.run(`${app.install} --writable uploads --writable shop.db\necho 'throw 1' >broken.mjs`);
    expect([await app.put('/rows/a'), await app.put('/uploads/a')]).toEqual(['saved', 'saved']);
    const before = await list('/srv/wiki', '.');
    expect(await app.refusal(`${app.install.replace('app.mjs', 'broken.mjs')} --git`)).toContain('serves as before');
    expect(await list('/srv/wiki', '.')).toBe(before);
    expect(await readData()).toEqual(['a', 'bytes of /uploads/a']);
  });

  test('keeps its data in pushes, and is told of ignored files that a push does not bring', async () => {
    expect(await app.run('limpet service install --git')).toMatch(/git ignores fonts, .*--shared fonts/);
    expect(await app.push('true')).toContain('serves all users');
    expect(await readData()).toEqual(['a', 'bytes of /uploads/a']);
    expect(await host.run(`realpath ${state}/current/uploads`)).toBe('/srv/wiki/uploads');
  });

  test('refuses the pushes that have waited for one which has changed main, and takes them again', async () => {
    const build = 'touch /dev/shm/building; until test -e /run/built; do sleep 0.1; done';
    const pushes = [app.push(`echo 1 >version\nnpm pkg set scripts.build='${build}'`)];
    await host.until('test -e /dev/shm/building');
    for (const version of [2, 3]) {
      pushes.push(app.push(`echo ${version} >version`));
      // The kernel lists the lock's socket once for its holder, and once for each push that waits.
      await host.until(`test $(grep -c limpet-push.sock /proc/net/unix) = ${version}`);
    }
    await host.run('touch /run/built');
    expect(await Promise.all(pushes)).toEqual([
      expect.stringContaining('serves all users'),
      expect.stringMatching(/This one waits.*another push has changed main.*git has exited with 1/s),
      expect.stringMatching(/This one waits.*another push has changed main.*git has exited with 1/s),
    ]);
    expect(await app.push('true')).toContain('serves all users');
    expect(await host.run(`cat ${state}/previous/version ${state}/current/version`)).toBe('1\n3');
  });

  test('takes a push after one that was killed, and names its submodules and the files of Git LFS', async () => {
    await host.run('rm /run/built /dev/shm/building');
    const killed = app.push('true');
    await host.until('test -e /dev/shm/building');
    await host.run('pkill -KILL -u wiki -f "limpet.* receive "\ntouch /run/built');
    expect(await killed).not.toContain('serves all users');
    await host.run(`test -S ${state}/repo.git/limpet-push.sock`);
    const submodule = `git init -q theme\n${git} -C theme commit -q --allow-empty -m a`;
    expect(await app.push(submodule)).toMatch(/theme has no URL.*install --name wiki --no-submodules/s);
    await app.run('npx limpet service install --no-submodules');
    const output = await app.push("echo 'version https://git-lfs.github.com/spec/v1' >film.mp4");
    expect(output).toMatch(
      /submodules stay empty: theme\..*Git LFS pointers for these files: film\.mp4\..*serves all users/s,
    );
  });

  test('refuses a release without Limpet', async () => {
    expect(await app.push('npm pkg set scripts.build="rm node_modules/.bin/limpet"')).toContain(
      'Nothing was deployed: the release has no Limpet',
    );
    expect(await readData()).toEqual(['a', 'bytes of /uploads/a']);
  });

  test('names data that the old release has got during a deploy, and stops the next push for it', async () => {
    const old = await host.run(`realpath ${state}/current`);
    const write = `(await import('node:fs')).writeFileSync('${old}/orders.json', '[1]');`;
    expect(await app.push(`npm pkg delete scripts\necho "${write}" >>app.mjs`)).toContain(
      `during the deploy, the app has written orders.json in ${old}`,
    );
    expect(await app.push('true')).toMatch(/Nothing was deployed.*--shared orders\.json/s);
    expect(await host.run(`cat ${old}/orders.json`)).toBe('[1]');
  });
});

describe('a service of 4.0.0 whose pushes get a test', () => {
  const app = appAt(host, '/srv/tested', 8140);
  const [state, url] = ['/var/lib/tested', 'http://127.0.0.1:8140/'];
  const ownersTest = 'echo "as $(id -un) in $PWD" && curl -fsS $BASE_URL/checkout && sh more.sh';
  const addTest = `limpet service install --test '${ownersTest}'`;
  const upgrade = `cp /srv/shop/${tarballName} new.tgz\nnpm install ./new.tgz`;
  const back = 'limpet rollback --previous';
  /** The release's checkout responds with its name and that status. `more` is the end of its test. */
  const push = (name: string, status = 200, more = 'true'): Promise<string> =>
    app.push(
      `cp /srv/tested/app.mjs .\necho "app.get('/checkout', (_, res) => res.status(${status}).send('${name}'));" >>app.mjs\necho '${more}' >more.sh`,
    );
  const current = (): Promise<string> => host.run(`readlink ${state}/current`);

  test('goes back with the new command, and takes a test after a push has upgraded it', async () => {
    await app.create('/srv/4.0.0.tgz');
    await app.run(`${app.install} --git --nodes 2`);
    await push('first');
    await app.run(upgrade);
    await host.underLoad(url, async () => {
      expect(await app.run(back)).toContain('is rolled back: the release 0-installed serves');
    });
    expect(await app.get('/checkout')).toContain('Cannot GET');
    expect(await app.push('cp /srv/tested/{new.tgz,package*.json} .')).toContain('serves all users');
    await app.run('systemctl restart tested');
    expect(await app.run(addTest)).toContain(`each push with: ${ownersTest}`);
  });

  test('deploys what passes, refuses what fails, and goes back, without a failed request', async () => {
    const commit = await host.run(`head -c 7 ${state}/repo.git/refs/heads/main`);
    await host.underLoad(url, async () => {
      expect(await push('good')).toContain(`as tested in ${await current()}`);
      expect(await push('broken', 500)).toContain('Nothing was deployed: the test has failed');
      expect(await app.get('/checkout')).toBe('good');
      expect(await app.run(back)).toContain(`is rolled back: commit ${commit} (change) serves`);
      const fromRootsHome = `cd ~\n${back} --run-dir ${state}/limpet`;
      expect(await host.run(fromRootsHome)).toContain(`already rolled back: commit ${commit} (change) serves`);
      expect(await app.get('/checkout')).toBe('first');
    });
    expect(await host.run(`find ${state} -user root`)).toBe('');
  });

  test('serves the old release after a restart in the middle of a test', async () => {
    const pushing = push('untested', 200, `touch ${state}/testing; sleep 600`);
    await host.until(`test -e ${state}/testing`);
    await host.run('systemctl restart tested');
    expect(await pushing).toContain('Nothing was deployed');
    expect(await app.get('/checkout')).toBe('first');
    await host.until('! pgrep -u tested -x sleep');
  });

  test('keeps the test over another install, and refuses settings under which no push could be tested', async () => {
    await app.run(`${app.install} --nodes 2 --test-timeout 2s`);
    expect(await push('slow', 200, 'sleep 600')).toContain('did not finish within 2s');
    expect(await app.refusal('limpet service install --nodes 1', 2)).toContain('accept the risk with --keep-old');
    expect(await app.refusal("limpet service install --test ''", 2)).toContain('--test needs a command');
  });

  test('takes no command from a hook that its user has edited, and removes the test on request', async () => {
    const hook = `${state}/repo.git/hooks/pre-receive`;
    await host.run(`runuser -u tested -- sed -i s/more.sh/other.sh/ ${hook}`);
    expect(await app.run('limpet service install')).toMatch(/pre-receive was changed by hand/);
    expect(await host.run('cat /etc/limpet/tested.service.json')).not.toContain('other.sh');
    expect(await app.refusal('limpet service install --no-test')).toContain(`--test is set in ${hook}`);
    await app.run(`rm ${hook}\nlimpet service install --no-test`);
    await push('broken', 500);
    expect(await app.get('/checkout')).toBe('broken');
  });

  test('goes back while it is stopped', async () => {
    expect(await app.run(`systemctl stop tested\n${back}`)).toContain('serves from the next start on');
    await host.run('systemctl start tested');
    expect(await app.get('/checkout')).toBe('first');
  });
});

describe('a running service of 0.9.0 whose pushes have a test', () => {
  const app = appAt(host, '/srv/kept', 8150);
  const upgrade = `cp /srv/shop/${tarballName} new.tgz\nnpm install ./new.tgz`;
  const refused = 'Nothing was deployed: the test has failed';

  test('is upgraded by a push and a restart, and its old hook runs the test', async () => {
    await app.create('/srv/0.9.0.tgz');
    await app.run(
      `${app.install} --git --nodes 2 --test 'test ! -e broken && curl -fsS $BASE_URL/' --test-timeout 90s`,
    );
    await app.run(upgrade);
    expect(await app.get('/')).toBe('visit 1');
    expect(await app.push('cp /srv/kept/{new.tgz,package*.json} .')).toContain('served from the next start');
    await app.run('systemctl restart kept');
    expect(await app.get('/')).toBe('visit 2');
    const runningRelease = await app.run(`node -p "require('/var/lib/kept/limpet/cluster.json').release.version"`);
    expect(`limpet-${runningRelease}.tgz`).toBe(tarballName);
    expect(await app.push('touch broken')).toContain(refused);
  });

  test("keeps the test and its time limit from root's record at the next install", async () => {
    const hooks = '/var/lib/kept/repo.git/hooks';
    await app.run(`rm ${hooks}/post-receive\nlimpet service install`);
    expect(await host.run(`cat ${hooks}/pre-receive`)).toContain('--test-timeout=90000ms');
    expect(await app.push('true')).toContain(refused);
    expect(await app.push('rm broken')).toContain('serves all users');
  });
});
