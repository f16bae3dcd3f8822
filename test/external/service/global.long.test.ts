import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName, version } from './prepare.ts';

/* One Limpet for the machine. The tests go on from each other. The host's npm has the prefix /usr. */

const host = new TestHost();
const launcher = '/usr/local/bin/limpet';
const globalPackage = '/usr/lib/node_modules/limpet';
/** Debian's npm has this prefix. The host's settings keep npm offline. */
const inUsrLocal = '-g --prefix /usr/local --globalconfig /usr/etc/npmrc';
/** Later releases, which are this one under other numbers. */
const [first, second, third] = [91, 92, 93].map((minor) => `${Number.parseInt(version, 10)}.${minor}.0`);

/** Installs this Limpet globally under another version. `change` may damage its bundle. */
const installGlobally = (as = '', change = 'true'): Promise<string> =>
  host.run(`rm -rf /srv/next
mkdir /srv/next
tar -C /srv/next -xf ${tarballName}
cd /srv/next/package/packages/limpet/bundle
sed -i -E '/^var release = |^  "version":/s/"${version}"/"${as}"/' *.js ../../../package.json
${change}
tar -C /srv/next -czf /srv/next.tgz package
umask 022
npm install -g /srv/next.tgz`);

const pidsOf = (name: string): Promise<string> =>
  host.run(`sort /sys/fs/cgroup/system.slice/${name}.service/cgroup.procs`);

/** The versions of the copies from which the service's processes run. */
async function runningVersions(name: string): Promise<readonly string[]> {
  const lines = await host.run(`ps -ww -o args= -p ${(await pidsOf(name)).replaceAll('\n', ',')}`);
  const { release } = JSON.parse(await host.run(`cat /var/lib/${name}/limpet/cluster.json`));
  const copies = [...lines.matchAll(/\/limpet-(\d+\.\d+\.\d+)-\w+\//g)].map(([, one]) => one);
  expect(copies.length, lines).toBeGreaterThan(0);
  return [...new Set([release.version, ...copies])];
}

/** Responds as load.mjs expects, without any package. */
const notesApp = `require('node:http').createServer((req, res) => {
  const visits = Number(/visits=(\\d+)/.exec(req.headers.cookie)?.[1] ?? 0) + (req.method === 'GET' ? 1 : 0);
  res.setHeader('set-cookie', 'visits=' + visits);
  if (req.url === '/secret') res.end(process.env.SECRET ?? 'fallback');
  else if (req.method === 'POST') res.end('Cannot POST /');
  else res.end('visit ' + visits + '\\n');
}).listen(process.env.PORT);
`;

const readSecret = (): Promise<string> => host.run('curl -fsS -m 60 http://127.0.0.1:8110/secret');
const readPage = (): Promise<string> => host.run('curl -fsS -m 60 http://127.0.0.1:8120/');
const oneLine = (text: string): string => text.replace(/\s+/g, ' ');

const orders = appAt(host, '/srv/orders', 8100);
const say = (word: string): string => `sed -i 's/send(\`[a-z]* /send(\`${word} /' app.mjs`;
const newLimpet = `cp /srv/shop/${tarballName} limpet.tgz\nrm package-lock.json\nnpm install --package-lock-only`;

/** Commits a page of the Python site, and pushes it as the service's user. */
const pushPage = (text: string): Promise<string> =>
  host.run(`mkdir -p /srv/pages-work
cd /srv/pages-work
echo ${text} >page.txt
chown -R pages: .
runuser -u pages -- sh -c 'git init -qb main && git add -A && git -c user.name=test -c user.email=test@localhost commit -qm page'
runuser -u pages -- env OVER=0s git push /var/lib/pages/repo.git main 2>&1`);

beforeAll(() => host.boot().then(() => host.run('apt-get install -y git gunicorn')), setupMs);
afterAll(() => host.remove(), setupMs);

describe('a service of 4.0.0 with --git', () => {
  test('takes a push of this Limpet, is upgraded, and takes pushes with its former hook and with the new one', async () => {
    await orders.create('/srv/4.0.0.tgz');
    await orders.run(`${orders.install.replace('--nodes 1', '--nodes 2')} --writable uploads --git`);
    expect([await orders.get('/'), await orders.put('/uploads/a')]).toEqual(['visit 1', 'saved']);
    await orders.push(`${newLimpet}\n${say('second')}`);
    await host.underLoad('http://127.0.0.1:8100/', () => orders.run('limpet upgrade'));
    expect(await orders.get('/')).toBe('second 2');
    await orders.push(say('third'));
    expect(await orders.get('/')).toBe('third 3');

    await orders.run(`npm install /srv/shop/${tarballName}\nnpx limpet service install`);
    await orders.push(say('fourth'));
    expect([await orders.get('/'), await orders.get('/uploads/a')]).toEqual(['fourth 4', 'bytes of /uploads/a']);
    expect(await orders.run('limpet status')).not.toContain('warning');
  });
});

describe('the launcher', () => {
  test('outlasts npm update -g, and lets a global install with the prefix /usr/local take its place', async () => {
    await host.run(`npm update ${inUsrLocal}\ncd /\nlimpet status`);
    await host.run(`npm install ${inUsrLocal} ./${tarballName}`);
    const npmsCommand = '/usr/local/lib/node_modules/limpet/bin/limpet.js';
    expect(
      await host.run(`cd /\nlimpet service install >/dev/null\nlimpet status >/dev/null\nrealpath ${launcher}`),
    ).toBe(npmsCommand);
    await orders.run(`npm uninstall ${inUsrLocal} limpet\nnpx limpet service install\n${launcher} status`);
  });

  test('runs a global install that it hides, unless another user can change that', async () => {
    await installGlobally(first);
    expect(await host.run(`${launcher} --version`)).toBe(first);
    const file = `${globalPackage}/packages/limpet/bundle/cli.js`;
    expect(await host.run(`chown orders ${file}\n${launcher} --version\nchown root ${file}`)).toBe(version);
  });
});

describe('a folder without a package.json', () => {
  test("gets a copy of the machine's Limpet, which its user cannot change", async () => {
    host.write('/srv/notes/app.js', notesApp);
    host.write('/srv/notes/.env', 'SECRET=real\n');
    const output = await host.run(
      'cd /srv/notes\numask 077\nlimpet service install app.js --nodes 2 --port 8110 --env-file .env --writable uploads',
    );
    expect(oneLine(output)).toContain(`notes runs a copy of this Limpet ${first}`);
    expect([await readSecret(), await runningVersions('notes')]).toEqual(['real', [first]]);
    expect(await host.run('runuser -u notes -- find /usr/local/lib/limpet -writable\nls -A /srv/notes')).toBe(
      '.env\napp.js\nuploads',
    );
  });

  test('takes pushes, and goes back to its previous release', async () => {
    host.write('/srv/pages/index.html', 'one');
    await host.run(
      "cd /srv/pages\nlimpet service install --as-is 'python3 -m http.server -b 127.0.0.1 $PORT' --port 8120 --git --build 'cp page.txt index.html' --job 'sleep 1d'",
    );
    expect(await readPage()).toBe('one');
    await pushPage('two');
    await pushPage('three');
    expect(await readPage()).toBe('three');
    await host.run('limpet rollback --previous --service pages');
    expect(await readPage()).toBe('two');
  });
});

describe('an install that names the app', () => {
  test('is refused if it would lose a flag, and prints a command that keeps the flag', async () => {
    const said = await host.refusal('cd /srv/notes\nlimpet service install app.js --nodes 2 --port 8110', 2);
    const [command = ''] = said.match(/^ {2}limpet .*/m) ?? [];
    expect(command.trim()).toBe('limpet service install app.js --nodes 2 --port 8110 --env-file .env');
    await host.run(`cd /srv/notes\n${command}`);
    expect(await readSecret()).toBe('real');
  });

  test('loses a flag to --drop, which moves no data', async () => {
    await host.run('runuser -u notes -- touch /srv/notes/uploads/a');
    const output = await host.run('limpet service install --service notes --drop --env-file --drop writable=uploads');
    expect(output).toMatch(/removed --env-file \.env\n.*removed --writable uploads\. Its data stays/);
    expect([await readSecret(), await host.run('ls /srv/notes/uploads')]).toEqual(['fallback', 'a']);
    expect(await host.run('cat /etc/limpet/notes.service.json')).not.toMatch(/uploads|env-file/);
  });
});

describe('a global install', () => {
  const names = ['notes', 'orders', 'pages'];
  const readPids = (): Promise<string[]> => Promise.all(names.map(pidsOf));

  test('changes no site, also when that restarts, is installed again or takes a push', async () => {
    const before = await readPids();
    await installGlobally(second);
    expect(await readPids()).toEqual(before);
    await host.run('limpet restart --service notes\nlimpet service install --service notes --idle 1h');
    await host.run('systemctl restart pages');
    await pushPage('four');
    expect([await runningVersions('notes'), await runningVersions('pages')]).toEqual([[first], [first]]);
    expect(oneLine(await host.run('limpet status --service notes'))).toContain(
      `this command is ${second}. Run: limpet upgrade`,
    );
  });

  test.each([
    ['balancer', `echo 'throw new Error("damaged")' >balancer-main.js`],
    ['worker', `echo 'throw new Error("damaged")' >preload.js`],
    ['supervisor', `echo 'if (process.argv[2] === "start") throw new Error("damaged")' >>cli.js`],
  ])('whose %s does not start stops upgrade --all at the first service, which keeps its version', async (_, damage) => {
    await installGlobally(third, damage);
    const others = (await readPids()).slice(1);
    await host.underLoad('http://127.0.0.1:8110/', async () => {
      const said = oneLine(await host.refusal('limpet upgrade --all'));
      expect(said).toMatch(/damaged.* notes keeps Limpet .* stopped at notes, and has not touched orders, pages/);
    });
    expect([await runningVersions('notes'), (await readPids()).slice(1)]).toEqual([[first], others]);
    expect(await host.run('node /usr/local/lib/limpet/notes/limpet/bin/limpet.js --version')).toBe(first);
  });

  test('whose start fails leaves a restarted service on its version', async () => {
    expect(oneLine(await host.refusal('limpet upgrade --restart --service notes'))).toContain('serves as before');
    expect([await readSecret(), await runningVersions('notes')]).toEqual(['fallback', [first]]);
  });

  test('whose upgrade is interrupted leaves the service on its version', async () => {
    await installGlobally(second);
    const pressCtrlC = "until grep -qs 'balancers' /run/tty; do sleep 0.05; done; printf '\\3'; sleep 1";
    await host.attempt(`{ ${pressCtrlC}; } | TERM=xterm script -qefc 'limpet upgrade --all' /run/tty`);
    expect(oneLine(await host.run('cat /run/tty'))).toMatch(/notes keeps Limpet .* has not touched orders, pages/);
    expect(await runningVersions('notes')).toEqual([first]);
  });

  test('reaches every service without a Limpet of its own through upgrade --all', async () => {
    let output = '';
    await host.underLoad('http://127.0.0.1:8110/', async () => {
      output = oneLine(await host.run('cd /\nlimpet upgrade --all'));
    });
    expect([await runningVersions('notes'), await runningVersions('pages')]).toEqual([[second], [second]]);
    expect(output).toContain(
      `orders runs Limpet ${version}, and this command is ${second}. Its Limpet comes with each push`,
    );
    expect([await readPage(), await orders.get('/')]).toEqual(['four', 'fourth 5']);
  });

  test('reaches a stopped service, which stays stopped, and old copies are deleted', async () => {
    await installGlobally(third);
    await host.run('limpet upgrade --restart --service pages\nsystemctl stop notes\nlimpet upgrade --service notes');
    await host.refusal('systemctl is-active notes', 3);
    expect(await host.run('ls /usr/local/lib/limpet/notes | cut -d - -f 2')).toBe(`limpet\n${second}\n${third}`);
  });
});

describe("a service with the machine's Limpet", () => {
  test('may be one that had its own, and goes on without the global install after a reboot', async () => {
    expect(await orders.push('npm uninstall limpet')).toMatch(/has no Limpet.*git has exited with 1/s);
    await orders.run('npm uninstall limpet\nlimpet service install');
    await orders.push(say('fifth'));
    await host.run('npm uninstall -g limpet');
    await host.reboot();
    await pushPage('five');
    expect([await readSecret(), await readPage(), await orders.get('/')]).toEqual(['fallback', 'five', 'fifth 6']);
    for (const name of ['notes', 'orders', 'pages']) expect(await runningVersions(name)).toEqual([third]);
  });

  test('leaves neither its copy nor the launcher behind', async () => {
    for (const name of ['orders', 'notes', 'pages']) await host.run(`limpet service uninstall --service ${name}`);
    expect(await host.run('find /usr/local/bin /usr/local/lib/limpet /usr/local/lib/node_modules -mindepth 1')).toBe(
      '',
    );
  });
});

describe('a machine of 4.0.0', () => {
  const books = appAt(host, '/srv/books', 8130);

  test('has a launcher that runs the global install once that has upgraded the services', async () => {
    await books.create('/srv/4.0.0.tgz');
    await books.run(`${books.install} --git`);
    await installGlobally(first);
    expect([await host.run(`${launcher} --version`), await books.get('/')]).toEqual(['4.0.0', 'visit 1']);
    await host.run('/usr/bin/limpet upgrade --all');
    expect(await host.run(`${launcher} --version`)).toBe(first);
  });

  test('lets the global install change a service that keeps its own Limpet, and takes pushes to that', async () => {
    await books.run("limpet service install --idle 1h --migrate 'true'");
    expect(await books.push(say('second'))).not.toContain('git has exited');
    expect(await books.push('echo "throw 1" >app.mjs')).toContain('git has exited with 1');
    expect(await books.get('/')).toBe('second 2');
    expect(JSON.parse(await host.run('cat /var/lib/books/limpet/cluster.json')).release.version).toBe('4.0.0');
  });
});
