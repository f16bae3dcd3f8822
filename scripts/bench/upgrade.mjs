// The slowest click during `limpet upgrade`, beside `systemctl restart`, on the manual's server in a test host. It needs what the part
// `systemd` of the checks needs, and a Node that survives a copy. The sides take turns, and ROUNDS changes the number of rounds.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { acceptTerms, startAuthority } from '../../test/external/service/authority.ts';
import { TestHost } from '../../test/external/service/host.ts';
import { tarballName, writeFiles } from '../../test/external/service/prepare.ts';
import { percentile, printTable } from './cluster.mjs';

const rounds = Number(process.env.ROUNDS ?? 5);
const site = 'https://shop.localhost/';
const commands = ['limpet upgrade', 'systemctl restart shop'];
/** One user waits this long for a report when the command begins. */
const reportMs = 20_000;
/** The users click for this time before the command and after it. */
const marginMs = 3_000;

async function install(host) {
  const report = `app.get('/report', (req, res) => setTimeout(() => res.send('report'), ${reportMs}));\n`;
  host.write('/srv/shop/app.mjs', readFileSync(host.pathOf('/srv/shop/app.mjs'), 'utf8') + report);
  await host.run('apt-get install -y certbot');
  await startAuthority(host);
  await host.run(`${acceptTerms}\nnpm install ./${tarballName} express express-session`);
  await host.run('npx limpet service install app.mjs --nodes 4 --domain shop.localhost --preset production --compress');
}

async function measure(host, command) {
  let takenMs = 0;
  const { failures, slowestMs } = await host.measureLoad(site, async () => {
    await sleep(marginMs);
    const report = host.run(`curl -fsS ${site}report`);
    await sleep(1_000);
    const beganAt = performance.now();
    await Promise.all([report, host.run(command)]);
    takenMs = performance.now() - beganAt;
    await sleep(marginMs);
  });
  return { slowestMs, failed: failures.length, takenMs };
}

export async function benchUpgrade() {
  const [host, folder] = [new TestHost(), mkdtempSync(join(tmpdir(), 'limpet-bench-'))];
  const results = commands.map(() => []);
  // A host gets the Node of the PATH.
  process.env.PATH = dirname(process.execPath) + delimiter + process.env.PATH;
  try {
    await host.boot(undefined, await writeFiles(folder));
    console.log(`Node ${await host.run('node -v')}`);
    await install(host);
    for (let round = 0; round < rounds; round += 1)
      for (const [at, command] of commands.entries()) results[at].push(await measure(host, command));
  } finally {
    await host.remove();
    rmSync(folder, { recursive: true, force: true });
  }
  const cell = (runs, key) => {
    const values = runs.map((run) => Math.round(run[key]));
    return `${percentile(values, 0.5)} (${Math.min(...values)}–${Math.max(...values)})`;
  };
  const rows = { 'slowest click, ms': 'slowestMs', 'failed clicks': 'failed', 'the command, ms': 'takenMs' };
  console.log(
    `100 clicks a second and one request of ${reportMs / 1_000} s: the median and the range of ${rounds} rounds`,
  );
  for (const [at, command] of commands.entries())
    printTable(
      command,
      Object.entries(rows).map(([title, key]) => [title, cell(results[at], key)]),
    );
}
