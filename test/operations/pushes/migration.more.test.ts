import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { startSite, write } from './push-site.ts';

/** Leaves a daemon as Nx does, notes its pid, and goes on while the site has the file `hold`. */
const migration = `#!/usr/bin/env node
const fs = require('node:fs');
const daemon = require('node:child_process').spawn('sleep', ['600'], { detached: true, stdio: 'ignore' });
fs.appendFileSync('../../daemons', daemon.pid + '\\n');
setInterval(() => fs.existsSync('../../hold') || process.exit(), 20);`;

test('a migration may be an executable script, its daemon delays no push, and limpet run outlives a hangup under nohup', async () => {
  const { at, work, sh, cluster, writeHook, pushRelease, served } = await startSite(1);
  const daemons = (): number[] =>
    (existsSync(at('daemons')) ? readFileSync(at('daemons'), 'utf8').split('\n').slice(0, -1) : []).map(Number);
  const untilDaemons = (count: number) => waitUntil(() => daemons().length === count, { what: `${count} runs` });
  write(join(work, 'migrate.js'), migration);
  chmodSync(join(work, 'migrate.js'), 0o755);
  await sh('git add -A');
  writeHook('--migrate ./migrate.js');
  onTestFinished(() => {
    for (const pid of daemons().filter(isRunning)) process.kill(pid);
  });
  await pushRelease('two');
  expect(await served()).toBe('two');

  // This time the migration ends after its hook.
  write(at('hold'), '');
  await sh(`sed -i.old '1a\\\necho $$ >${at('hook')}\n' ${at('repo.git/hooks/pre-receive')}`);
  const killed = expect(pushRelease('three')).rejects.toThrow('pre-receive hook declined');
  await untilDaemons(2);
  process.kill(Number(readFileSync(at('hook'), 'utf8')), 'SIGKILL');
  await killed;
  rmSync(at('hold'));
  await pushRelease('four');
  expect([await served(), daemons().map(isRunning)]).toEqual(['four', [true, true, true]]);

  write(at('hold'), '');
  const words = [join(repositoryRoot, 'bin/limpet.js'), 'run', './migrate.js', '--run-dir', cluster.runDir];
  const run = spawn('nohup', [process.execPath, ...words], { stdio: 'ignore' });
  await untilDaemons(4);
  run.kill('SIGHUP');
  await cluster.status();
  rmSync(at('hold'));
  expect(await once(run, 'exit')).toEqual([0, null]);
}, 240_000);
