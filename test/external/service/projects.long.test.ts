import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { runOnMachine, setupMs, tarballName } from './prepare.ts';

/* Pushes of real projects with their own build tools, on a machine with one Limpet. The tests go on from each other, and the last reboots. */

const host = new TestHost();
const git = 'git -c user.name=test -c user.email=test@localhost';

/** Commits what `change` does to the service's clone, and pushes it from a shallow clone, as a CI does. */
async function push(name: string, change: string): Promise<{ readonly code: number | null; readonly output: string }> {
  const [work, asUser] = [`/srv/${name}-work`, `runuser -u ${name} -- env OVER=0s`];
  await host.run(`cd ${work}\n${change}\nchown -R ${name}: .`);
  await host.run(`cd ${work}\n${asUser} git add -A\n${asUser} ${git} commit -q --allow-empty -m change`);
  await host.run(`cd /tmp\nrm -rf ci\n${asUser} git clone -q --depth 1 file://${work} ci`);
  const { code, stdout } = await host.attempt(
    `cd /tmp\n${asUser} git -C ci push --force /var/lib/${name}/repo.git HEAD:refs/heads/main 2>&1`,
  );
  return { code, output: stdout };
}

const accepted = { code: 0, output: expect.stringContaining('serves all users') };
const refused = (reason: string) => ({ code: 1, output: expect.stringContaining(reason) });

/** Commits the app's folder, and clones it. */
const cloneLines = (name: string): string =>
  `git init -qb main\ngit add -A\n${git} commit -qm first\ngit clone -q . /srv/${name}-work`;

const viteFiles = {
  'package.json': JSON.stringify({ private: true, type: 'module', scripts: { build: 'vite build' } }),
  '.gitignore': 'node_modules\ndist\n.yarn\nproduction.env\n',
  'index.html': '<script type="module" src="/main.js"></script>',
  'main.js': "document.title = ['one', import.meta.env.VITE_KEY].join();\n",
  // It responds with the bundle.
  'server.js': `import { globSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
createServer((_, res) => res.end(readFileSync(globSync('dist/assets/*.js')[0]))).listen(process.env.PORT);`,
};

const yarns = [
  {
    title: 'Yarn 1',
    name: 'classic',
    port: 8100,
    yarn: 'yarn',
    advice: 'yarn@1',
    settings: ['.yarnrc', 'yarn-offline-mirror "$PACKAGES"\n'],
    offline: '--install.offline true',
  },
  {
    title: 'Yarn 4',
    name: 'berry',
    port: 8110,
    yarn: '@yarnpkg/cli-dist',
    advice: '@yarnpkg/cli-dist@4',
    settings: ['.yarnrc.yml', 'nodeLinker: node-modules\nenableGlobalCache: false\ncacheFolder: $PACKAGES\n'],
    offline: 'enableNetwork: false',
  },
] as const;

beforeAll(async () => {
  await host.boot();
  await host.run('apt-get install -y git gunicorn python3-django python3-whitenoise');
  await host.run(`npm install -g /srv/shop/${tarballName}`);
  // The host has no network, so Yarn finds the packages in a folder.
  for (const { name, yarn, settings, offline } of yarns) {
    const folder = host.pathOf(`/srv/${name}`);
    mkdirSync(folder);
    for (const [path, text] of Object.entries(viteFiles)) writeFileSync(join(folder, path), text);
    const [[file, text], packages] = [settings, `/opt/${name}-packages`];
    writeFileSync(join(folder, file), text.replace('$PACKAGES', host.pathOf(packages)));
    const script = `npm install -g --prefix "$1" "$2"; touch yarn.lock; export PATH=$1/bin:$PATH YARN_ENABLE_IMMUTABLE_INSTALLS=false
      YARN_NPM_REGISTRY_SERVER=$(npm config get registry) yarn add --dev vite; chmod -R a+rwX "$1-packages"`;
    await runOnMachine(script, folder, host.pathOf(`/opt/${name}`), yarn);
    writeFileSync(join(folder, file), `${text.replace('$PACKAGES', packages)}${offline}\n`);
  }
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe.each(yarns)('Vite with $title', ({ name, port, advice }) => {
  const app = appAt(host, `/srv/${name}`, port);
  const release = (to: string): string => `sed -i "s/\\['[a-z]*'/['${to}'/" main.js`;

  test('is told that Yarn is missing, by the install and by the push', async () => {
    await app.run(`rm -f /usr/local/bin/yarn\necho VITE_KEY=from-the-server >production.env\n${cloneLines(name)}`);
    await app.run('node_modules/.bin/vite build');
    const install = `limpet service install server.js --port ${port} --git --env-file production.env`;
    expect(await app.run(install)).toContain('yarn.lock needs yarn');
    expect(await push(name, 'true')).toEqual(refused(`npm install -g ${advice}`));
    await host.run(`ln -s /opt/${name === 'classic' ? 'berry' : 'classic'}/bin/yarn /usr/local/bin/`);
    expect(await push(name, 'true')).toEqual(refused(`npm install -g --force ${advice}`));
    await host.run(`ln -sf /opt/${name}/bin/yarn /usr/local/bin/`);
    expect(await app.run('limpet service install')).not.toContain('yarn');
  });

  test("is built with the app's variables, refused if it is broken or its lock file is stale, and rolled back", async () => {
    expect(await push(name, release('two'))).toEqual(accepted);
    expect(await app.get('/')).toMatch(/two.{1,3}from-the-server/);
    expect(await push(name, "echo 'broken(' >>main.js")).toEqual(refused('the build has failed'));
    const stale = `sed -i '/broken/d' main.js\nmkdir tool\necho '{"name":"tool","version":"1.0.0"}' >tool/package.json\nnpm pkg set dependencies.tool=file:./tool`;
    expect(await push(name, stale)).toEqual(refused('lockfile'));
    expect(await push(name, `npm pkg delete dependencies\n${release('three')}`)).toEqual(accepted);
    expect(await app.get('/')).toContain('three');
    expect(await app.refusal('limpet rollback')).toContain('run limpet rollback --previous');
    await app.run('limpet rollback --previous');
    expect(await app.get('/')).toContain('two');
  });

  test('gets its variables and the development dependencies of a nested install while it is stopped', async () => {
    await host.run(`systemctl stop ${name}`);
    const nested = `npm pkg set scripts.build='rm -r node_modules && yarn install && vite build'\n${release('four')}`;
    expect(await push(name, nested)).toEqual({
      code: 0,
      output: expect.stringContaining('served from the next start'),
    });
    await host.run(`systemctl start ${name}`);
    expect(await app.get('/')).toMatch(/four.{1,3}from-the-server/);
    await app.run('limpet rollback --previous');
  });
});

describe('Django with --build and no package.json', () => {
  const app = appAt(host, '/srv/polls', 8120);
  const build =
    'python3 -m venv --without-pip --system-site-packages .venv && .venv/bin/python manage.py collectstatic --noinput';
  const settings = `import os
SECRET_KEY = os.environ['SECRET_KEY']
DEBUG, ALLOWED_HOSTS = False, ['*']
INSTALLED_APPS = ['django.contrib.staticfiles']
MIDDLEWARE = ['whitenoise.middleware.WhiteNoiseMiddleware']
STATIC_ROOT, STATICFILES_DIRS = BASE_DIR / 'staticfiles', [BASE_DIR / 'assets']
`;
  const page = (): Promise<string> => app.get('/static/name.txt');

  test('is built by its command, refused if it is broken, and rolled back', async () => {
    host.write('/srv/polls/assets/name.txt', 'one');
    host.write('/srv/polls/.gitignore', '.env\n.venv\nstaticfiles\n__pycache__\n');
    host.write('/srv/settings.py', settings);
    await app.run('django-admin startproject polls .\ncat /srv/settings.py >>polls/settings.py');
    await app.run(`echo 'urlpatterns = []' >polls/urls.py\necho SECRET_KEY=private >.env\n${cloneLines('polls')}`);
    await app.run(`SECRET_KEY=a sh -c '${build}'`);
    const start =
      "--as-is '.venv/bin/python -m gunicorn -b 127.0.0.1:$PORT polls.wsgi' --port 8120 --env-file .env --build-env SECRET_KEY";
    expect(await app.run(`limpet service install ${start} --git --build '${build}'`)).toContain(`with: ${build}`);
    expect(await page()).toBe('one');
    expect(await push('polls', 'echo two >assets/name.txt')).toEqual(accepted);
    expect(await page()).toBe('two');
    expect(await push('polls', "echo 'broken(' >>polls/wsgi.py")).toEqual(refused('was rolled back'));
    expect(await push('polls', "sed -i '/broken/d' polls/wsgi.py\necho three >assets/name.txt")).toEqual(accepted);
    expect(await page()).toBe('three');
    await app.run('limpet rollback --previous');
    expect(await page()).toBe('two');
  });

  test('is told which variables its build lacks after --drop build-env', async () => {
    expect(await app.refusal('limpet service install --build-env SECRET_KEY=a', 2)).toContain('takes the name');
    expect(await app.run('limpet service install --drop build-env')).toContain('removed --build-env SECRET_KEY');
    const { code, output } = await push('polls', 'true');
    expect(output).toMatch(/variables of the app: SECRET_KEY\s.*--name polls --build-env <name>.*KeyError/s);
    expect(code).toBe(1);
  });

  test('keeps the command over an install, until --no-build', async () => {
    const hook = 'cat /var/lib/polls/repo.git/hooks/pre-receive';
    expect(await app.run(`limpet service install >/dev/null\n${hook}`)).toContain('collectstatic');
    expect(await app.refusal("limpet service install --build ''", 2)).toContain('--build needs a command');
    expect(await app.run('limpet service install --no-build')).toContain('removed the build command');
    expect(await app.run(hook)).not.toContain('--build');
  });
});

describe('a service with --git that 4.0.0 has installed', () => {
  const app = appAt(host, '/srv/older', 8130);
  const hooks = '/var/lib/older/repo.git/hooks';
  const listHooks = (): Promise<string> => host.run(`cd ${hooks}\necho *-receive`);
  const [broken, repaired] = ['echo "throw 1" >>app.mjs', 'cp /srv/older/app.mjs .'];

  test('has a post-receive hook', async () => {
    await app.create('/srv/4.0.0.tgz');
    await app.run(`${app.install} --git`);
    expect(await listHooks()).toBe('post-receive');
    expect(await app.push('true')).toContain('serves all users');
  });

  test('takes pushes through that hook with the new Limpet', async () => {
    await app.run(`cp /srv/shop/${tarballName} new.tgz\nnpm install ./new.tgz`);
    const output = await app.push(`cp /srv/older/{new.tgz,package*.json} .\n${broken}`);
    expect(output).toMatch(/Installing with: npm ci.*Nothing was deployed/s);
    expect(output).not.toContain('git has exited');
    expect(await app.push(repaired)).toContain('serves all users');
  });

  test("keeps that hook if it is edited, or if the pre-receive hook is the owner's", async () => {
    await host.run(`cd ${hooks}\ncp -a post-receive /srv/hook\necho '# mine' >>post-receive`);
    expect(await app.run('npx limpet service install')).toMatch(/reports success .* was changed by hand/);
    expect(await listHooks()).toBe('post-receive');
    await host.run(`cd ${hooks}\ncp -a /srv/hook post-receive\necho '#!/bin/sh' >pre-receive`);
    expect(await app.run('npx limpet service install')).toMatch(/reports success .* is your own hook/);
    expect(await host.run(`cd ${hooks}\ntest -x post-receive\ncat pre-receive\nrm pre-receive`)).toBe('#!/bin/sh');
  });

  test('gets a pre-receive hook from the next install, unless that install fails', async () => {
    await app.run('echo "throw 1" >broken.mjs');
    await app.refusal(app.install.replace('app.mjs', 'broken.mjs'));
    expect(await listHooks()).toBe('post-receive');
    await app.run('npx limpet service install');
    expect(await listHooks()).toBe('pre-receive');
    expect(await app.push(broken)).toContain('git has exited with 1');
    expect(await app.push(repaired)).toMatch(/serves all users.*is accepted/s);
  });

  test('gets a pre-receive hook from a newer global Limpet, although the app still has 4.0.0', async () => {
    const behind = appAt(host, '/srv/behind', 8140);
    await behind.create('/srv/4.0.0.tgz');
    await behind.run(`${behind.install} --git\n/usr/bin/limpet service install`);
    expect(await host.run('cd /var/lib/behind/repo.git/hooks\necho *-receive')).toBe('pre-receive');
    expect(await behind.push(broken)).toContain('git has exited with 1');
    expect(await behind.push('cp /srv/behind/app.mjs .')).toMatch(/serves all users.*is accepted/s);
  });
});

test('each project serves the release to which it was rolled back after a reboot', async () => {
  await host.reboot();
  for (const path of ['8100', '8110', '8120/static/name.txt'])
    expect(await host.run(`curl -fsS -m 60 http://127.0.0.1:${path}`)).toContain('two');
});
