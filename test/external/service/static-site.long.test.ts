import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { acceptTerms, outside, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Services with --static, whose folders have no Limpet of their own. The tests go on from each other. */

const host = new TestHost();
const install = (name: string, words: string): string => `cd /srv/${name}\nlimpet service install ${words}`;
const curl = (words: string): Promise<string> => host.run(`curl -sS -m 60 ${words}`);
const statusOf = (url: string): Promise<string> => curl(`-o /dev/null -w '%{http_code}' ${url}`);
const policyOf = (url: string): Promise<string> => curl(`-f -o /dev/null -w '%header{content-security-policy}' ${url}`);

/** Commits what `change` does to a clone, and pushes it as the service's user, as sshd would. */
const push = (name: string, change: string, flags = ''): Promise<string> =>
  host.run(
    [
      `[ -e /srv/${name}-work ] || { cp -r /srv/${name} /srv/${name}-work && git init -qb main /srv/${name}-work; }`,
      `cd /srv/${name}-work\n${change}\nchown -R ${name}: .`,
      `runuser -u ${name} -- sh -c 'git add -A && git -c user.name=a -c user.email=a@localhost commit -qm change'`,
      `runuser -u ${name} -- env OVER=0s git push ${flags} /var/lib/${name}/repo.git main 2>&1 || echo "git has exited with $?"`,
    ].join('\n'),
  );

const app = "require('node:http').createServer((_, res) => res.end('app')).listen(process.env.PORT);";

beforeAll(async () => {
  await host.boot();
  host.write('/etc/hosts', `127.0.0.1 localhost host\n${outside} blog.test docs.test\n`);
  await host.run(
    `ip address add ${outside} dev lo\nnpm install -g ./${tarballName}\napt-get install -y certbot git haproxy`,
  );
  await startAuthority(host);
  await host.run(acceptTerms);
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('a site of files alone', () => {
  test("installs from the project's root, and withholds its own files", async () => {
    host.write('/srv/docs/index.html', 'docs');
    host.write('/srv/docs/package.json', '{}');
    host.write('/srv/docs/limpet.config.yaml', 'static: .\n');
    host.write('/srv/docs/_headers', '/*\n  Basic-Auth: ann:secret\n');
    expect(await host.refusal(install('docs', '--domain docs.test'))).toContain('_headers: line 2: Basic-Auth');
    await host.run('rm /srv/docs/_headers');
    expect(await host.run(install('docs', '--domain docs.test'))).toMatch(
      /withholds \/package.json.*runs {3}its files/s,
    );
    expect(await curl('https://docs.test/')).toBe('docs');
    for (const name of ['package.json', 'limpet.config.yaml'])
      expect(await statusOf(`https://docs.test/${name}`)).toBe('404');
    await host.until('limpet logs --service docs | grep "withheld a file: it is a package file"');
  });

  test('gets a service of its own beside the only other one, and serves behind the front', async () => {
    for (const folder of ['pages', 'dist']) host.write(`/srv/blog/${folder}/index.html`, 'one');
    for (const folder of ['pages', 'dist']) host.write(`/srv/blog/${folder}/uploads/a.txt`, 'picture');
    host.write('/srv/blog/.gitignore', 'dist\n');
    host.write('/srv/blog.env', 'AUTHOR=ann\n');
    expect(await host.refusal(install('blog', '--static /srv/blog/dist --git'), 2)).toContain('relative to this one');
    const build = `--build 'cp -r pages dist && echo $AUTHOR >dist/author.txt' --build-env AUTHOR`;
    await host.run(install('blog', `--static dist --domain blog.test --git --env-file /srv/blog.env ${build}`));
    await host.run('systemctl is-active limpet-front');
    expect([await curl('https://blog.test/'), await curl('https://docs.test/')]).toEqual(['one', 'docs']);
  });

  test('deploys a push with its build, and fails no request', async () => {
    const visits = host.run("until [ -e /run/pushed ]; do curl -sS -w '\\n' https://blog.test/; done | uniq");
    await push('blog', 'printf two >pages/index.html').finally(() => host.run('touch /run/pushed'));
    expect(await visits).toMatch(/^one(?:\ntwo)?$/);
    expect([await curl('https://blog.test/'), await curl('https://blog.test/author.txt')]).toEqual(['two', 'ann']);
    expect(await curl('https://blog.test/uploads/a.txt')).toBe('picture');
    await host.run('test ! -L /var/lib/blog/current/dist/uploads');
  });

  test('refuses a push whose build fails', async () => {
    expect(await push('blog', 'mv pages moved')).toMatch(/Nothing was deployed.*git has exited with 1/s);
    expect(await curl('https://blog.test/')).toBe('two');
  });

  test('goes back to the previous release, and stays there after a restart', async () => {
    expect(await push('blog', 'mv moved pages\nprintf three >pages/index.html')).not.toContain('exited');
    expect(await curl('https://blog.test/')).toBe('three');
    expect(await host.run('limpet rollback --previous --service blog')).toMatch(/rolled back: commit .* serves\./);
    expect(await curl('https://blog.test/')).toBe('two');
    expect(await host.run('limpet rollback --previous --service blog')).toContain('already rolled back');
    await host.run('systemctl restart blog');
    expect(await curl('https://blog.test/')).toBe('two');
  });

  test('refuses a release without a home page, unless the push skips that check', async () => {
    const removal = 'mv pages/index.html pages/start.html';
    expect(await push('blog', removal)).toMatch(/has no home page.*git push -o no-check.*git has exited with 1/s);
    expect(await curl('https://blog.test/')).toBe('two');
    expect(await push('blog', 'touch one', '-o no-check')).not.toContain('exited');
    expect(await statusOf('https://blog.test/')).toBe('404');
    expect(await push('blog', 'touch two')).not.toContain('exited');
  });

  test('tests the files of each push, while visitors get those of the live release', async () => {
    const command = `curl -fsS $BASE_URL/start.html | grep good && curl -fsS https://blog.test/start.html | grep three`;
    await host.run(install('blog', `--test '${command}'`));
    expect(await push('blog', 'printf bad >pages/start.html')).toMatch(/the test has failed.*git has exited with 1/s);
    expect(await curl('https://blog.test/start.html')).toBe('three');
    expect(await push('blog', 'printf good >pages/start.html')).toMatch(/has passed its test.*is accepted/s);
    expect(await curl('https://blog.test/start.html')).toBe('good');
  });
});

describe('beside an app', () => {
  const shop = 'http://127.0.0.1:8300';

  test('the paths of --writable are sandboxed from their install on', async () => {
    host.write('/srv/wiki/app.cjs', app);
    for (const name of ['page.html', 'pictures/a.html']) host.write(`/srv/wiki/public/${name}`, '');
    await host.run(install('wiki', 'app.cjs --port 8200 --static public'));
    await host.run('chown -R wiki: /srv/wiki/public/pictures');
    await host.run(install('wiki', '--writable public/pictures'));
    expect(await policyOf('http://127.0.0.1:8200/pictures/a.html')).toBe('sandbox');
    expect(await policyOf('http://127.0.0.1:8200/page.html')).toBe('');
  });

  test('the data that the install has found is sandboxed, also after a push', async () => {
    host.write('/srv/store/app.cjs', app);
    host.write('/srv/store/.gitignore', 'media\nuploads\n');
    for (const name of ['public/page.html', 'public/uploads/a.html', 'media/a.html', 'media/a.svg'])
      host.write(`/srv/store/${name}`, '');
    const said = await host.run(install('store', 'app.cjs --port 8300 --git --static public --static /m=media'));
    expect(said).toContain('all releases share media, public/uploads');
    const policies = () =>
      Promise.all(['m/a.html', 'm/a.svg', 'uploads/a.html', 'page.html'].map((path) => policyOf(`${shop}/${path}`)));
    expect(await policies()).toEqual(['sandbox', 'sandbox', 'sandbox', '']);
    expect(await push('store', 'printf new >public/page.html')).not.toContain('exited');
    expect([await curl(`${shop}/page.html`), await curl(shop)]).toEqual(['new', 'app']);
    expect(await policies()).toEqual(['sandbox', 'sandbox', 'sandbox', '']);
  });
});
