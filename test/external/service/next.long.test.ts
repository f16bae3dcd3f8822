import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { TestHost } from './host.ts';
import { runOnMachine, setupMs, tarballName } from './prepare.ts';

/* A real Next.js app with pnpm. Its start page is prerendered from a price in a file. The tests go on from each other, because a build is slow. */

const host = new TestHost();
const port = 8300;
const ports = `--port ${port} --admin-port ${port + 1}`;

const files = {
  'package.json': JSON.stringify({ private: true, scripts: { build: 'next build', start: 'next start' } }),
  'pnpm-workspace.yaml': 'strictDepBuilds: false\nminimumReleaseAge: 0\n',
  '.gitignore': 'node_modules\n.next\ndata\n',
  'data/price.txt': '10',
  'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
  'app/page.js': `import { readFileSync } from 'node:fs';
export default () => <p>{'first:' + readFileSync('data/price.txt', 'utf8')}</p>;`,
  'app/price/route.js': `import { readFileSync, writeFileSync } from 'node:fs';
import { revalidatePath, revalidateTag, unstable_cache } from 'next/cache';
const readPrice = unstable_cache(async () => readFileSync('data/price.txt', 'utf8'), [], { tags: ['price'] });
export const GET = async () => new Response(await readPrice());
export async function POST(request) {
  writeFileSync('data/price.txt', await request.text());
  revalidatePath('/');
  revalidateTag('price', { expire: 0 });
  return new Response('saved');
}`,
  'worker.js': 'setInterval(() => {}, 1000);',
  'limpet.config.yaml': 'app: next start\njob:\n  - "worker: node worker.js"\n',
};
const pixel = 'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg==';

const inStore = (lines: string): Promise<string> => host.run(`cd /srv/store\n${lines}`);
const curl = (path: string, flags = ''): Promise<string> =>
  host.run(`curl -sS -m 120 ${flags} 'http://127.0.0.1:${port}${path}'`);
const readPage = async (): Promise<string | undefined> => /<p>(\w+:\d+)/.exec(await curl('/'))?.[1];
const readImageCache = (): Promise<string> =>
  curl('/_next/image?url=/pixel.png&w=64&q=75', "-o /dev/null -w '%header{x-nextjs-cache}'");

/** Returns when Next.js has saved the page with that price in one of the service's folders. */
async function setPrice(price: number, name = 'store'): Promise<void> {
  await curl('/price', `-d ${price}`);
  await expect.poll(readPage, { timeout: 60_000 }).toMatch(`:${price}`);
  await host.until(`grep -rqs --include=index.html :${price} /var/lib/${name}`);
}

const build = (): Promise<string> => inStore('NEXT_TELEMETRY_DISABLED=1 node_modules/.bin/next build');

async function push(change: string): Promise<string> {
  const git = 'git -c user.name=test -c user.email=test@localhost';
  return await host.run(`cd /srv/store-work\n${change}\nchown -R store: .
runuser -u store -- sh -c 'git add -A && ${git} commit -qm change'
runuser -u store -- env HOME=/var/lib/store OVER=5s git push /var/lib/store/repo.git main 2>&1 || echo "git has exited with $?"`);
}

async function expectWorker(command: string): Promise<void> {
  const read = async () => JSON.parse(await inStore('limpet status --json')).jobs;
  await expect.poll(read, { timeout: 60_000 }).toMatchObject([{ state: 'running', command }]);
}

beforeAll(async () => {
  await host.boot();
  for (const [path, text] of Object.entries(files)) host.write(`/srv/store/${path}`, text);
  cpSync(host.pathOf(`/srv/shop/${tarballName}`), host.pathOf('/srv/store/limpet.tgz'));
  // The host has no registry, so this machine fills pnpm's store.
  await runOnMachine(
    `npm install --global --no-audit --prefix "$1/usr/local" pnpm
    next=$(node -p "require('$2').dependencies.next")
    "$1/usr/local/bin/pnpm" add --store-dir "$1/srv/pnpm" --cache-dir "$1/srv/pnpm/cache" ./limpet.tgz "next@$next" react react-dom
    rm -r node_modules
    printf '%s\\n' 'offline: true' 'storeDir: /srv/pnpm' 'cacheDir: /srv/pnpm/cache' 'packageImportMethod: copy' >>pnpm-workspace.yaml`,
    host.pathOf('/srv/store'),
    host.pathOf('/'),
    join(repositoryRoot, 'test/external/frameworks/package.json'),
  );
  await inStore(`apt-get install -y git
mkdir public && echo ${pixel} | base64 -d >public/pixel.png
git init -qb main /srv/store-work && cp -a . /srv/store-work
pnpm install --frozen-lockfile`);
  await build();
}, setupMs);
afterAll(() => host.remove(), setupMs);

test('a service that 4.0.0 has broken by sharing .next is repaired by the next install', async () => {
  await host.run(`mkdir /srv/four && cd /srv/four && npm init -y && npm install /srv/4.0.0.tgz
cp -a /srv/store /srv/old && cd /srv/old && mv node_modules/limpet node_modules/.newer
ln -s /srv/four/node_modules/limpet node_modules/limpet
node node_modules/limpet/bin/limpet.js service install node_modules/next/dist/bin/next ${ports} --writable data --writable .next --git -- start`);
  expect(await readPage()).toBeUndefined();
  const output = await host.run(`cd /srv/old && mv -T node_modules/.newer node_modules/limpet
node_modules/.bin/limpet service install`);
  expect(output).toContain('each release now has its own .next');
  expect(await readPage()).toBe('first:10');
  await host.run(`test -s /var/lib/old/shared/.next/BUILD_ID -a ! -L /srv/old/.next
! grep -F .next /var/lib/old/shared.txt /etc/limpet/old.service.json
limpet service uninstall --service old`);
});

test('a command of --as-is keeps a revalidated page through a restart', async () => {
  await inStore(`node_modules/.bin/limpet service install --name plain --as-is 'npm start' ${ports} --writable data`);
  await setPrice(15, 'plain');
  await inStore('limpet restart');
  expect(await readPage()).toBe('first:15');
  // The install has closed the configuration file, which the next service would take for a secret of the server.
  await inStore('limpet service uninstall\nchown -R root: .\nchmod 644 limpet.config.yaml');
});

test('pages, fetched data and images outlast a restart, also after the next build, and the app can write nothing in .next', async () => {
  const output = await inStore(
    `node_modules/.bin/limpet service install ${ports} --writable data --writable .next 2>&1`,
  );
  expect(output).toContain('.next stays read-only');
  await setPrice(20);
  expect([await curl('/price'), await readImageCache()]).toEqual(['20', 'MISS']);
  await inStore('printf 21 >data/price.txt\nlimpet restart');
  expect([await readPage(), await curl('/price'), await readImageCache()]).toEqual(['first:20', '20', 'HIT']);

  await build();
  await inStore('limpet restart');
  expect(await readPage()).toBe('first:21');
  await setPrice(30);
  await inStore('systemctl restart store');
  expect(await readPage()).toBe('first:30');
  expect(await inStore('runuser -u store -- find .next -writable')).toBe('');
  expect(await host.run('journalctl -u store')).not.toMatch(/EACCES|may not write/);
});

test('pushes bring new pages and jobs, through a broken release, a rollback and a reboot', async () => {
  await inStore('limpet service install --git --shared .next/server/route-cache\nchown -R store: /srv/pnpm');
  expect(await readPage()).toBe('first:30');

  const good = await push(`sed -i s/first/second/ app/page.js && mkdir jobs && mv worker.js jobs
printf '%s\\n' 'app: pnpm start' 'job: ["worker: node jobs/worker.js"]' 'killTimeout: 7s' >limpet.config.yaml`);
  expect(good).not.toContain('is not used');
  expect(await readPage(), good).toBe('second:30');
  await expectWorker('node jobs/worker.js');
  expect(good).toMatch(
    /--kill-timeout: was \S+, now 7s\s+remote: To apply them.*: limpet service install --service store/,
  );
  await host.run(
    'limpet service install --service store\ngrep -x TimeoutStopSec=157s /etc/systemd/system/store.service',
  );
  for (const command of ['check', 'reload'])
    expect(await inStore(`limpet ${command}`)).toMatch(
      /releases\/\d{8}-.*yaml\. \/srv\/store\/limpet.config.yaml is not read/,
    );
  await setPrice(40);

  const broken = await push(
    `echo "module.exports = (phase) => { if (phase.endsWith('server')) throw new Error('broken'); return {}; };" >next.config.js`,
  );
  expect(broken).toMatch(/Nothing was deployed.*git has exited with 1/s);
  expect(await readPage()).toBe('second:40');

  expect(await inStore('limpet rollback --previous')).toContain('--kill-timeout: was 7s');
  expect(await readPage()).toBe('first:30');
  await expectWorker('node worker.js');
  await setPrice(50);
  await host.reboot();
  expect(await readPage()).toBe('first:50');
  await expectWorker('node worker.js');
});
