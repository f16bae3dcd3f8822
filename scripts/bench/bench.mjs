// Figures of this machine, printed as tables; not a test. `npm run bench [-- <part> ... --node <program>]`; `parts` below has the names.
// All processes are real, started by `limpet start`; processor time is read from /proc.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { benchAfterKill } from './after-kill.mjs';
import { benchCrowd } from './crowds/crowd.mjs';
import { benchDownloads } from './crowds/downloads.mjs';
import { benchSessionLog } from './session-log.mjs';
import { benchFirstVisit, benchPage } from './site/page.mjs';
import { benchStaticFiles } from './site/static-files.mjs';
import { benchSleep } from './sleep/sleep.mjs';
import { benchAsIs } from './stacks/as-is.mjs';
import { benchBodies } from './stacks/bodies.mjs';
import { benchCarts } from './stacks/carts.mjs';
import { benchQuiet } from './stacks/quiet.mjs';
import { benchWrite } from './stacks/write.mjs';
import { benchSurvival } from './survival/survival.mjs';
import { benchUpgrade } from './upgrade.mjs';

/** A benchmark stays only while a page cites its figures, or while it guards the path of every request. */
const parts = {
  page: benchPage,
  'first-visit': benchFirstVisit,
  carts: benchCarts,
  write: benchWrite,
  'as-is': benchAsIs,
  bodies: benchBodies,
  static: benchStaticFiles,
  upgrade: benchUpgrade,
  sleep: benchSleep,
  survival: benchSurvival,
  'after-kill': benchAfterKill,
  crowd: benchCrowd,
  downloads: benchDownloads,
  quiet: benchQuiet,
  'session-log': benchSessionLog,
};
const { values, positionals: wanted } = parseArgs({ options: { node: { type: 'string' } }, allowPositionals: true });
// Every process of a benchmark is started with this process's Node.
if (values.node !== undefined)
  process.exit(spawnSync(values.node, [process.argv[1], ...wanted], { stdio: 'inherit' }).status ?? 1);
for (const name of wanted.length > 0 ? wanted : Object.keys(parts)) {
  if (!(name in parts)) {
    console.error(`no such part: ${name}; there are ${Object.keys(parts).join(', ')}`);
    process.exit(2);
  }
  await parts[name]();
}
