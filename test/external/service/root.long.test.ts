import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commands } from '../../../packages/cli/src/cli.ts';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Root works on a host on which the service's user has left marker files and links. A marker only notes who has run it. */

const host = new TestHost();
const marker = `import { writeFileSync } from 'node:fs'; writeFileSync('/marks/' + process.getuid(), ''); export default {};`;
const shellMarker = '#!/bin/sh\n: >/marks/$(id -u)\n';

beforeAll(async () => {
  await host.boot();
  host.write('/srv/marker.mjs', marker);
  host.write('/srv/marker.sh', shellMarker);
  await host.run('apt-get install -y git\nmkdir -m 777 /marks\nchmod 755 /srv/marker.sh\nmkdir -m 700 /private');
  await host.run(
    'umask 077\nopenssl rand -hex 32 | tee /private/keys /private/shop.db /private/.env\nmkdir /private/uploads',
  );
}, setupMs);
afterAll(() => host.remove(), setupMs);

const as = (user: string, lines: string): Promise<string> => host.run(lines.replace(/^/gm, `runuser -u ${user} -- `));

/** The owner, mode and content of root's files, without the links that root itself leaves in the app's folder. */
const rootFiles = (folder: string): Promise<string> =>
  host.run(
    `find /private /etc/passwd /etc/shadow ${folder} -path '*/node_modules/*/*/*/*' -prune -o ! -type l -printf '%p %u %g %m %s\\n' | grep -v '/[.]env root' | sort\ncat /private/keys /private/.env`,
  );

const expectNoRootMark = async (): Promise<void> =>
  expect((await host.run('ls /marks')).split('\n')).not.toContain('0');

/** The arguments with which the test types a command. They name no node that exists, and no free port, so each command ends at once. */
const argumentsOf: Readonly<Record<string, string>> = {
  start: 'app.mjs --nodes 1 --port 8100',
  restart: 'n9',
  deploy: 'missing.mjs',
  canary: 'list',
  receive: 'app.mjs',
  why: 'a=b',
  curl: 'n9 /',
  scale: '1',
  drain: 'n9',
  undrain: 'n9',
  weight: 'n9 2',
  move: 'a=b --to n9',
  kill: 'n9',
  pause: 'n9',
  resume: 'n9',
  drill: 'app.mjs --nodes 0',
  compare: 'app.mjs --nodes 0',
  completion: 'bash',
  service: 'install --print',
};
const typed = [
  ...commands.filter(({ name }) => name !== 'stop').map(({ name }) => `${name} ${argumentsOf[name] ?? ''}`),
  'check app.mjs',
  'check --config limpet.config.mjs',
  'status --config limpet.config.mjs',
  'stop --run-dir .limpet',
];

describe('a service whose user has left markers and links', () => {
  const shop = appAt(host, '/srv/store', 8100);
  const state = '/var/lib/store';
  let folders: readonly string[] = [];
  let before = '';

  test('has left them in every folder that it can write', async () => {
    await shop.create();
    await shop.run("echo 'export default {};' >limpet.config.mjs\numask 077\nopenssl rand -hex 32 >keys");
    await shop.run(`${shop.install} --secret-file keys --writable uploads --writable shop.db --git`);
    expect(await shop.push('true')).toContain('serves all users');
    before = await rootFiles('/srv/store');
    // One folder stands for the many of a kind.
    const skipped = [
      '/proc',
      '/sys',
      '/marks',
      '/srv/store-work',
      '*/node_modules',
      '*/.npm',
      '*/repo.git/*',
      `${state}/limpet/*`,
    ];
    const { stdout } = await host.attempt(
      `runuser -u store -- find / \\( ${skipped.map((one) => `-path '${one}'`).join(' -o ')} \\) -prune -o -type d -writable -print`,
    );
    folders = stdout
      .trim()
      .split('\n')
      .filter((folder) => !/^\/dev\/(?:mqueue|shm\/.*\/)/.test(folder));
    expect(folders).toEqual(expect.arrayContaining(['/tmp', state, `${state}/shared/uploads`, `${state}/limpet`]));
    for (const folder of folders)
      await as(
        'store',
        `cp --remove-destination /srv/marker.mjs ${folder}/limpet.config.mjs\nln -sfn /private ${folder}/.limpet`,
      );
    await as(
      'store',
      `sed -i '1a await import("/srv/marker.mjs");' ${state}/current/node_modules/limpet/bin/limpet.js`,
    );
    await as('store', `git --git-dir=${state}/repo.git config core.fsmonitor /srv/marker.sh`);
  });

  test('gets no marker run by any command of root, in any of these folders', { timeout: 60 * 60_000 }, async () => {
    for (const folder of [...folders, '/srv/store', '/srv/store/uploads', `${state}/current`]) {
      const lines = typed.map(
        (words) => `{ timeout 60 limpet ${words} </dev/null >/dev/null 2>&1; test ! -e /marks/0; }`,
      );
      await host.run(`cd ${folder}\n${lines.join('\n')}`);
    }
    expect(await host.run(`cd ${state}/current\nlimpet status`)).toContain(':8100');
    await host.run('cd /srv/store/uploads\nlimpet stop\nsystemctl start store');
    // The markers work: the service's own user has run them.
    expect(await host.run('ls /marks')).toBe(await host.run('id -u store'));
    expect(await rootFiles('/srv/store')).toBe(before);
  });

  test("gets none of root's files from an install, by a list, a release or a link", async () => {
    const lines = ['app.mjs', 'package.json', 'node_modules', 'limpet.config.mjs', '../../private', '/private'];
    await as('store', `sh -c 'printf "%s\\n" ${lines.join(' ')} >>${state}/shared.txt'`);
    await as('store', `sh -c 'printf "SQLite format 3\\0%496s" "" >${state}/releases/0-installed/package-lock.json'`);
    await host.attempt('cd /\nlimpet service install');
    for (const path of ['shared/keys', 'shared/.env', 'shared/shop.db'])
      await as('store', `ln -sfnT /private/${path.slice(7)} ${state}/${path}`);
    await host.attempt('cd /\nlimpet service install');
    for (const path of [
      'shared/uploads',
      'left',
      'made',
      'shared.txt',
      'shared.txt.new',
      'repo.git/hooks',
      'limpet',
      'shared',
      'releases',
      'current',
    ]) {
      await as('store', `sh -c 'cd ${state}; [ ! -e ${path} ] || mv -T ${path} ${path}.was; ln -sT /private ${path}'`);
      await host.attempt(`cd /srv/store\nlimpet service install --shared other/file.db`);
      await as('store', `sh -c 'cd ${state}; rm -f ${path}; [ ! -e ${path}.was ] || mv -T ${path}.was ${path}'`);
    }
    await host.run('limpet service uninstall --name store\nrm -rf /srv/store/other');
    await expectNoRootMark();
    expect(await rootFiles('/srv/store')).toBe(before);
  });
});

describe.each([
  ['0.2.0', 'second', 8110],
  ['0.3.0', 'third', 8120],
  ['0.4.0', 'fourth', 8140],
  ['0.6.0', 'sixth', 8190],
  ['0.7.0', 'seventh', 8200],
  ['0.8.0', 'eighth', 8220],
])('a service with --git that %s has installed', (version, name, port) => {
  const app = appAt(host, `/srv/${name}`, port);

  test('takes pushes with its old hook after an upgrade, and is safe after the next install', async () => {
    await app.create(`/srv/${version}.tgz`);
    await app.run(`chmod 644 .env\necho 'export default {};' >limpet.config.mjs\n${app.install} --git`);
    expect(await app.get('/')).toBe('visit 1');
    await app.run(`npm install /srv/shop/${tarballName}`);
    const upgrade = `cp /srv/shop/${tarballName} limpet.tgz\nrm package-lock.json\nnpm pkg set dependencies.limpet=file:limpet.tgz\nnpm install --package-lock-only`;
    expect(await app.push(upgrade)).toMatch(/serves all users|served from the next start/);
    await app.run(`systemctl restart ${name}\nnpx limpet service install`);
    expect(await app.get('/')).toBe('visit 2');
    expect(await app.run("stat -c '%U %F' .env limpet.config.mjs")).toBe('root regular file\nroot regular file');

    for (const folder of ['current', 'shared'])
      await as(name, `cp --remove-destination /srv/marker.mjs /var/lib/${name}/${folder}/limpet.config.mjs`);
    for (const folder of [`/srv/${name}`, `/var/lib/${name}/current`, `/var/lib/${name}/shared`])
      await host.run(`cd ${folder}\nlimpet status\nlimpet check\nlimpet service install`);
    await expectNoRootMark();
    await as(name, `rm /var/lib/${name}/current/limpet.config.mjs`);
    expect(await app.push('true')).toContain('serves all users');
    expect([await app.get('/'), await app.get('/secret')]).toEqual(['visit 3', 'private']);
    await app.run('limpet service uninstall');
  });
});

describe('the files of a login', () => {
  const notes = appAt(host, '/srv/people/ann/notes', 8130);

  test("do not get root to open a low port, or to give away root's files", async () => {
    await host.run('mkdir /srv/people\nuseradd -m -b /srv/people ann\nchmod 755 ~ann');
    await notes.create();
    await notes.run('echo "port: 8130" >limpet.config.yaml\nchown -R ann: .');
    await notes.run('npx limpet service install app.mjs --user ann --nodes 1 --admin-port 8131 --writable uploads');
    await notes.run('install -m 600 /private/keys uploads/of-root\necho "port: 25" >limpet.config.yaml');
    expect(await notes.refusal('limpet service install', 2)).toContain('confirm it with --port 25');
    await notes.run('echo "port: 8130" >limpet.config.yaml');
    expect(await notes.run('limpet service install')).toContain('cannot read /srv/people/ann/notes/uploads/of-root');
    const before = await rootFiles('/srv/people/ann/notes/uploads/of-root');
    expect(before).toContain('of-root root root 600');
    await as('ann', 'mv /srv/people/ann/notes /srv/people/ann/was\nln -s /private /srv/people/ann/notes');
    await host.run('! limpet service install --name notes');
    await as('ann', 'rm /srv/people/ann/notes\nmv /srv/people/ann/was /srv/people/ann/notes');
    expect(await rootFiles('/srv/people/ann/notes/uploads/of-root')).toBe(before);
    await notes.run('limpet service uninstall');
  });

  test("end another user's search for a cluster, which says so", async () => {
    await host.run(
      'useradd -m bob\ninstall -o ann /srv/marker.mjs ~ann/limpet.config.mjs\ninstall -d -o bob ~ann/guest\nrm -f /marks/*',
    );
    for (const user of ['bob', 'root']) {
      const { code, stderr } = await host.attempt(
        `cd ~ann/guest\nrunuser -u ${user} -- /srv/store/node_modules/.bin/limpet status`,
      );
      expect([code, stderr]).toEqual([
        1,
        expect.stringMatching(/stops at \/srv\/people\/ann\/limpet.config.mjs, because .* belongs to the user ann/),
      ]);
    }
    expect(await host.run('ls /marks')).toBe('');
  });
});
