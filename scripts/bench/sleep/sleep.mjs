// `--sleep-after` on a test host, behind the front: the first visitor's wait beside plain `node`, and the memory of twenty sites beside pm2
// and nginx. It needs what the part `systemd` of the checks needs. CASES=wait or CASES=memory runs one half, and ROUNDS sets the waits.
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { acceptTerms, startAuthority } from '../../../test/external/service/authority.ts';
import { TestHost } from '../../../test/external/service/host.ts';
import { tarballName, writeBasicFiles } from '../../../test/external/service/prepare.ts';
import { percentile, printTable } from '../cluster.mjs';
import { install as installPeer } from '../survival/packages.mjs';

const cases = (process.env.CASES ?? 'wait,memory').split(',');
const rounds = Number(process.env.ROUNDS ?? 9);
const sites = Array.from({ length: 20 }, (_, at) => `site${at + 1}`);
const [sleeping, awake] = [sites.slice(0, 18), sites.slice(18)];
const restMs = 60_000;

/** Each site has its own copy of the README's app and of its packages. */
function installSite(host, name, words = 'app.mjs --adopt-sessions on') {
  const sleeps = awake.includes(name) ? '' : '--sleep-after 3s';
  return host.run(
    `cp -a . /srv/${name}\ncd /srv/${name}\nnpx limpet service install ${words} --domain ${name}.test ${sleeps}`,
  );
}

async function measureWait(host) {
  await installSite(host, 'files', '--static public');
  host.write('/srv/first-visitor.mjs', readFileSync(new URL('first-visitor.mjs', import.meta.url), 'utf8'));
  const trust = 'NODE_EXTRA_CA_CERTS=/usr/local/share/ca-certificates/pebble.crt';
  const samples = JSON.parse(await host.run(`${trust} node /srv/first-visitor.mjs ${rounds} ${sites[0]} files`));
  await host.run('limpet service uninstall --service files');
  const titles = { node: 'plain node, over HTTP', app: 'the same app, asleep', files: 'a site of files, asleep' };
  for (const [key, what] of Object.entries({
    waitMs: "The first visitor's wait",
    cpuMs: 'CPU time until the response',
  }))
    printTable(
      `${what}, in ms: the median and the range of ${rounds} rounds`,
      Object.entries(titles).map(([side, title]) => {
        const values = samples[side].map((sample) => Math.round(sample[key]));
        return [title, `${percentile(values, 0.5)} (${Math.min(...values)}–${Math.max(...values)})`];
      }),
    );
}

/** Visits every site, lets the server rest, and prints the Pss of the processes of each group of units. */
async function printMemory(host, title, groups) {
  for (const name of sites) await host.run(`curl -fsS -m 120 https://${name}.test/`);
  await sleep(restMs);
  const rows = [];
  for (const [group, units] of Object.entries({ ...groups, 'systemd itself': ['../init.scope'] })) {
    const lists = units.map(
      (unit) => `/sys/fs/cgroup/system.slice/${unit}${unit.includes('.') ? '' : '.service'}/cgroup.procs`,
    );
    const rollups = await host.run(
      `for pid in $(cat ${lists.join(' ')} 2>/dev/null); do grep ^Pss: /proc/$pid/smaps_rollup; done; true`,
    );
    const sizes = [...rollups.matchAll(/\d+/g)].map(([kb]) => kb / 1024);
    rows.push([`${group}: ${sizes.length} processes`, sizes.reduce((sum, mb) => sum + mb, 0)]);
  }
  rows.push(['all', rows.reduce((sum, [, mb]) => sum + mb, 0)]);
  printTable(
    `${title}: Pss in MB, ${restMs / 1_000} s after a visit to each site`,
    rows.map(([name, mb]) => [name, mb.toFixed(0)]),
  );
}

const portOf = (name) => 4_000 + sites.indexOf(name);

const formatNginxSite = (name) => `server {
  listen 443 ssl http2;
  server_name ${name}.test;
  ssl_certificate /etc/letsencrypt/live/limpet-${name}/fullchain.pem;
  ssl_certificate_key /etc/letsencrypt/live/limpet-${name}/privkey.pem;
  location / { proxy_pass http://127.0.0.1:${portOf(name)}; }
}
`;

/** The sides run one after the other, so that they share no memory. */
async function measureMemory(host) {
  for (const name of sites.slice(1)) await installSite(host, name);
  await printMemory(host, 'Limpet', {
    '18 sites that sleep': sleeping,
    '2 sites': awake,
    'the front': ['limpet-front'],
  });
  await host.run(`systemctl stop limpet-front ${sites.join(' ')}\napt-get install -y nginx`);

  cpSync(dirname(installPeer('pm2')), host.pathOf('/opt/pm2/node_modules'), {
    recursive: true,
    verbatimSymlinks: true,
  });
  const apps = sites.map((name) => ({
    name,
    script: 'app.mjs',
    cwd: `/srv/${name}`,
    env: { PORT: portOf(name), NODE_ENV: 'production' },
  }));
  host.write('/opt/pm2/apps.json', JSON.stringify({ apps }));
  host.write('/etc/nginx/conf.d/sites.conf', sites.map(formatNginxSite).join(''));
  await host.run(
    'systemd-run --unit pm2 -p Type=oneshot -p RemainAfterExit=yes -E HOME=/root node /opt/pm2/node_modules/pm2/bin/pm2 start /opt/pm2/apps.json\nsystemctl restart nginx',
  );
  for (const name of sites) await host.until(`curl -fsS http://127.0.0.1:${portOf(name)}/`);
  await printMemory(host, 'pm2 and nginx', { 'pm2 and 20 apps': ['pm2'], nginx: ['nginx'] });
}

export async function benchSleep() {
  const [host, folder] = [new TestHost(), mkdtempSync(join(tmpdir(), 'limpet-bench-'))];
  // A host gets the Node of the PATH.
  process.env.PATH = dirname(process.execPath) + delimiter + process.env.PATH;
  try {
    await host.boot(undefined, await writeBasicFiles(folder));
    console.log(`Node ${await host.run('node -v')}`);
    host.write(
      '/etc/hosts',
      `127.0.0.1 localhost host ${[...sites, 'files'].map((name) => `${name}.test`).join(' ')}\n`,
    );
    host.write('/srv/shop/public/index.html', '<!doctype html><title>Files</title>');
    await host.run(`apt-get install -y certbot haproxy\nnpm install ./${tarballName} express express-session`);
    await startAuthority(host);
    await host.run(acceptTerms);
    await installSite(host, sites[0]);
    if (cases.includes('wait')) await measureWait(host);
    if (cases.includes('memory')) await measureMemory(host);
  } finally {
    await host.remove();
    rmSync(folder, { recursive: true, force: true });
  }
}
