import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { acceptTerms, outside, startAuthority } from './authority.ts';
import { launchChromium } from './chromium.ts';
import { TestHost } from './host.ts';
import { runOnMachine, setupMs, tarballName } from './prepare.ts';

/* Projects whose repository is more than one app at its top. The developer's clones are in /srv/dev. The tests go on from each other. */

const host = new TestHost();

function writeProject(name: string, files: Readonly<Record<string, string | object>>): void {
  for (const [path, content] of Object.entries(files))
    host.write(`/srv/dev/${name}/${path}`, typeof content === 'string' ? content : JSON.stringify(content));
}

const commit = (project: string, change = 'true'): Promise<string> =>
  host.run(`cd /srv/dev/${project}\ngit init -qb main\n${change}\ngit add -A\ngit commit -q --allow-empty -m change`);

/** Commits what `change` does, and pushes it with the user and the bare environment that sshd would give. */
async function push(project: string, change: string, name = project, source = 'main') {
  await commit(project, change);
  const login = `runuser -u ${name} -- env -i HOME=/var/lib/${name} PATH=/usr/local/bin:/usr/bin:/bin OVER=2s`;
  const { code, stdout } = await host.attempt(
    `cd /srv/dev/${project}\ngit push -f --receive-pack='${login} git-receive-pack' /var/lib/${name}/repo.git ${source}:refs/heads/main 2>&1`,
  );
  return { code, output: stdout };
}

const accepted = (text = '') => ({ code: 0, output: expect.stringContaining(text) });
const refused = (reason: string) => ({ code: 1, output: expect.stringContaining(reason) });
const get = (url: string): Promise<string> => host.run(`curl -fsS -m 60 ${url}`);

/** The text and the colour of the heading that Chromium shows on the site's home page. */
async function see(name: string): Promise<unknown> {
  await using browser = await launchChromium(host, name);
  const page = await browser.newPage();
  await page.goto(`https://${name}.test/`);
  const text = await page.locator('h1:not(:empty)').textContent();
  return [text, await page.evaluate("getComputedStyle(document.querySelector('h1')).color")];
}

const [black, red, blue] = ['rgb(0, 0, 0)', 'rgb(255, 0, 0)', 'rgb(0, 0, 255)'];

const monorepo = {
  'package.json': { private: true, scripts: { build: 'pnpm -r build' } },
  'pnpm-workspace.yaml': 'packages: [apps/*, packages/*]\n',
  // A forgotten file.
  'package-lock.json': {},
  '.gitignore': 'node_modules\ndist\n.env\n*.db\n',
  'packages/words/package.json': { name: 'words', type: 'module', main: 'index.js' },
  'packages/words/index.js': "export const word = 'one';\n",
  'apps/web/package.json': {
    name: 'web',
    type: 'module',
    scripts: { build: 'vite build' },
    dependencies: { words: 'workspace:*' },
    devDependencies: { vite: '*' },
  },
  'apps/web/index.html': '<h1></h1><script type="module" src="/main.js"></script>',
  'apps/web/main.js': `import { word } from 'words';
const api = await (await fetch('/api/word')).text();
document.querySelector('h1').textContent = ['client', word, 'api', api, import.meta.env.VITE_NAME].join(' ');\n`,
  'apps/api/package.json': { name: 'api', type: 'module', dependencies: { express: '*', words: 'workspace:*' } },
  'apps/api/server.js': `import { DatabaseSync } from 'node:sqlite';
import express from 'express';
import { word } from 'words';
const db = new DatabaseSync('store.db');
db.exec('CREATE TABLE IF NOT EXISTS orders (id)');
express()
  .get('/api/word', (_, res) => res.send(word))
  .get('/api/order', (_, res) => res.json(db.prepare('INSERT INTO orders VALUES (1)').run().lastInsertRowid))
  .listen(process.env.PORT);\n`,
  'apps/admin/package.json': { name: 'admin', type: 'module', dependencies: { words: 'workspace:*' } },
  'apps/admin/server.js': `import { createServer } from 'node:http';
import { word } from 'words';
createServer((_, res) => res.end('admin ' + word)).listen(process.env.PORT);\n`,
};

beforeAll(async () => {
  await host.boot();
  host.write('/etc/hosts', `127.0.0.1 localhost host\n${outside} store.test blog.test\n`);
  await host.run(`ip address add ${outside} dev lo\nnpm install -g ./${tarballName}`);
  await host.run('apt-get install -y acl certbot git git-lfs haproxy hugo\nsystemctl disable --now haproxy');
  await host.run('git config --global user.name test\ngit config --global user.email test@localhost');
  await startAuthority(host);
  await host.run(acceptTerms);

  // The host has no network, so npm finds pnpm in its cache, and each user gets a copy of pnpm's store.
  writeProject('store', monorepo);
  const script = `npm install -g --cache "$1/root/.npm" --prefix "$1/opt/pnpm" pnpm@latest
    export PATH=$1/opt/pnpm/bin:$PATH XDG_DATA_HOME=$1/opt/home/.local/share XDG_CACHE_HOME=$1/opt/home/.cache
    npm pkg set packageManager=pnpm@$(cd / && pnpm --version)
    pnpm install --no-frozen-lockfile
    find . -name node_modules -prune -exec rm -r {} +
    echo 'offline: true' >>pnpm-workspace.yaml`;
  await runOnMachine(script, host.pathOf('/srv/dev/store'), host.pathOf(''));
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('a pnpm monorepo with a Vite client and an API', () => {
  const setWord = (word: string): string => `echo "export const word = '${word}';" >packages/words/index.js`;
  const copyStore = (name: string): string => `runuser -u ${name} -- cp -r /opt/home/. /var/lib/${name}`;
  const page = (word: string) => [`client ${word} api ${word} Limpets`, black];
  const order = (): Promise<string> => get('https://store.test/api/order');

  test("is installed in the API's folder", async () => {
    await commit('store');
    await host.run('git clone -q /srv/dev/store /srv/store\nchmod -R a+rX /opt/home\ncp -r /opt/home/. ~');
    await host.run('cd /srv/store\nPATH=/opt/pnpm/bin:$PATH\npnpm install\nVITE_NAME=Limpets pnpm run build');
    await host.run("cd /srv/store/apps/api\n(umask 077 && printf 'VITE_NAME=Limpets\\nSECRET=s\\n' >.env)");
    const said = await host.run(
      'cd /srv/store/apps/api\nlimpet service install server.js --name store --domain store.test --git --static ../web/dist --spa --env-file .env --writable store.db',
    );
    expect(said).toMatch(/deploys the folder apps\/api of each push/);
    const [advice = 'false'] = /npm install -g pnpm@[\d.]+/.exec(said) ?? [];
    await host.run(`${advice}\n${copyStore('store')}`);
    expect([await see('store'), await order()]).toEqual([page('one'), '1']);
  });

  test('is built at its root, and its job, migration and commands run in the folder of the API', async () => {
    const flags = "--migrate 'pwd -P >~/migrated.txt' --job 'pwd -P >~/worked; sleep 1d'";
    await host.run(`limpet service install --service store ${flags}`);
    const { code, output } = await push('store', setWord('two'));
    expect(output).toMatch(/Using pnpm-lock\.yaml and not package-lock\.json.*variables of the app: SECRET\s/s);
    expect(code, output).toBe(0);
    expect([await see('store'), await order()]).toEqual([page('two'), '2']);
    const folder = await host.run('realpath /var/lib/store/current/apps/api');
    await host.until(`grep -qx ${folder} ~store/worked`);
    expect(await host.run("cat ~store/migrated.txt\nlimpet run --service store 'pwd -P'")).toBe(`${folder}\n${folder}`);
  });

  test('stays as it is after a broken client and a broken API, and is rolled back', async () => {
    expect(await push('store', "echo 'broken(' >>apps/web/main.js")).toEqual(refused('the build has failed'));
    const breakApi = `sed -i /broken/d apps/web/main.js\n${setWord('three')}\necho 'throw 1' >>apps/api/server.js`;
    expect(await push('store', breakApi)).toEqual(refused('Nothing was deployed'));
    expect(await see('store')).toEqual(page('two'));
    expect(await push('store', 'sed -i /throw/d apps/api/server.js')).toEqual(accepted());
    expect(await see('store')).toEqual(page('three'));
    await host.run('limpet rollback --previous --service store');
    expect([await see('store'), await order()]).toEqual([page('two'), '3']);
  });

  test("has a second service for another folder, which gets none of the first one's secrets", async () => {
    await host.run('cd /srv/store\nlimpet service install server.js --app-dir apps/admin --port 8100 --git');
    await host.run(`${copyStore('admin')}\ntest ! -e /var/lib/admin/current/apps/api/.env`);
    await host.refusal('runuser -u admin -- cat /srv/store/apps/api/.env');
    expect(await get('127.0.0.1:8100')).toBe('admin one');
    expect(await push('store', setWord('four'), 'admin')).toEqual(accepted());
    expect([await get('127.0.0.1:8100'), await get('https://store.test/api/word')]).toEqual(['admin four', 'two']);
  });
});

describe('a Hugo site with its theme in a submodule', () => {
  const url = 'git://127.0.0.1/theme';
  const setTitle = (title: string): string =>
    `printf 'baseURL = "/"\\ntheme = "plain"\\ntitle = "${title}"\\n' >config.toml`;
  const pullTheme = 'git -C themes/plain pull -q origin main';

  test('is installed after a build by root', async () => {
    writeProject('theme', {
      'layouts/index.html': '<link rel="stylesheet" href="/style.css"><h1>{{ .Site.Title }}</h1>',
      'static/style.css': 'h1 { color: red }',
    });
    writeProject('blog', { '.gitignore': 'public\nresources\n.hugo_build.lock\n' });
    await commit('theme');
    await host.run('systemd-run git daemon --listen=127.0.0.1 --export-all --base-path=/srv/dev');
    await host.until(`git ls-remote ${url}`);
    await commit('blog', `git submodule add -q ${url} themes/plain\n${setTitle('one')}`);
    await host.run('git clone -q --recurse-submodules /srv/dev/blog /srv/blog');
    await host.run('cd /srv/blog\nhugo\nlimpet service install --static public --domain blog.test --git --build hugo');
    expect(await see('blog')).toEqual(['one', red]);
  });

  test('gets the pushed commit of the theme, and not its newest', async () => {
    await commit('theme', 'sed -i s/red/blue/ static/style.css');
    expect(await push('blog', setTitle('two'))).toEqual(accepted(`Fetching the submodule themes/plain from ${url}`));
    expect(await see('blog')).toEqual(['two', red]);
    expect(await push('blog', `${pullTheme}\n${setTitle('three')}`)).toEqual(accepted());
    expect(await see('blog')).toEqual(['three', blue]);
  });

  test('stays as it is after a broken theme and one that is not pushed, and is rolled back', async () => {
    await commit('theme', "echo '{{ broken' >>layouts/index.html");
    expect(await push('blog', pullTheme)).toEqual(refused('the build has failed'));
    expect(await push('blog', 'git -C themes/plain revert --no-edit HEAD')).toEqual(
      refused('Push the submodule first'),
    );
    expect(await see('blog')).toEqual(['three', blue]);
    await host.run('limpet rollback --previous --service blog');
    expect(await see('blog')).toEqual(['two', red]);
  });

  test('leaves the theme empty with --no-submodules, until that is dropped', async () => {
    await host.run('limpet service install --service blog --no-submodules');
    expect((await push('blog', 'git -C themes/plain checkout -q HEAD~2')).output).toContain('stay empty: themes/plain');
    await host.run('limpet service install --service blog --drop no-submodules');
    const film = "git lfs track '*.mp4'\nrm .git/hooks/pre-push\nmkdir static\necho film >static/a.mp4";
    await commit('blog', film);
    await host.run('git -C /srv/dev/blog config core.hooksPath /dev/null');
    expect(await push('blog', setTitle('two'))).toEqual(accepted('LFS pointers for these files: static/a.mp4'));
    expect(await see('blog')).toEqual(['two', blue]);
  });
});

describe('a service in a copy of a subfolder', () => {
  const page = (): Promise<string> => get('127.0.0.1:8110/visit');
  const subtree = '$(git commit-tree -m subtree main:server)';
  const install = (flags = ''): Promise<string> => host.run(`cd /srv/notes/server\nlimpet service install ${flags}`);

  test('is told of --app-dir by its first push, and keeps its data when it gets that flag', async () => {
    writeProject('notes', {
      'client/index.html': '',
      'server/word': 'one',
      'server/app.js': `const { appendFileSync, readFileSync } = require('node:fs');
require('node:http').createServer((req, res) => {
  appendFileSync('uploads/visits', req.url === '/visit' ? '+' : '');
  res.end(readFileSync('word') + readFileSync('uploads/visits'));
}).listen(process.env.PORT);`,
    });
    await host.run('cp -r /srv/dev/notes /srv/notes\nmkdir /srv/notes/server/uploads');
    await install('app.js --name notes --port 8110 --git');
    expect(await page()).toBe('one+');
    expect(await push('notes', 'printf two >server/word')).toEqual(refused('install --name notes --app-dir server'));
    expect(await host.refusal('limpet service install --service notes --app-dir ../x', 2)).toContain('takes the path');
    await host.run('runuser -u notes -- sh -c "echo paid >~/current/orders.csv"');
    await install('--app-dir server');
    expect([await page(), await host.run('cat ~notes/current/server/orders.csv')]).toEqual(['one++', 'paid']);
    expect(await push('notes', 'true')).toEqual(refused('--shared orders.csv'));
    await install('--shared orders.csv');
    expect(await push('notes', 'true')).toEqual(accepted());
    expect([await page(), await host.run('cat ~notes/current/server/orders.csv')]).toEqual(['two+++', 'paid']);
  });

  test('takes pushes of a subtree after --app-dir ., and stays so when its folder becomes part of a checkout', async () => {
    expect(await push('notes', 'printf three >server/word', 'notes', subtree)).toEqual(refused('has no folder server'));
    await install('--app-dir .');
    expect(await page()).toBe('two++++');
    await host.run('cd /srv/notes\ngit init -q\ngit add server/app.js');
    expect(await install('app.js --port 8110')).not.toContain('deploys the folder');
    expect(await push('notes', 'true', 'notes', subtree)).toEqual(accepted());
    expect(await page()).toBe('three+++++');
  });

  test('keeps its place over an uninstall', async () => {
    await host.run('limpet service uninstall --service admin');
    await host.run('cd /srv/store/apps/admin\nlimpet service install server.js --port 8100');
    expect(await get('127.0.0.1:8100')).toBe('admin four');
  });
});

test('each service serves the same after a reboot', async () => {
  await host.reboot();
  await host.run(`ip address add ${outside} dev lo`);
  expect(await host.until('curl -fsS https://store.test/api/order')).toBe('4');
  expect([await see('store'), await see('blog')]).toEqual([
    ['client two api two Limpets', black],
    ['two', blue],
  ]);
  expect([await get('127.0.0.1:8100'), await get('127.0.0.1:8110/visit')]).toEqual(['admin four', 'three++++++']);
});
