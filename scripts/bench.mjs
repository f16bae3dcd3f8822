// Figures of this machine, printed as tables; not a test. `npm run bench [-- <part> ... --node <program>]`; `parts` below has the names.
// All processes are real, started by `limpet start`; processor time is read from /proc.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { tsImport } from 'tsx/esm/api';
import { benchAfterKill, benchDeploy } from './bench/after-kill.mjs';
import { benchCounting } from './bench/counting.mjs';
import { benchBlocks } from './bench/crowds/blocks.mjs';
import { benchCrowd } from './bench/crowds/crowd.mjs';
import { benchOverload } from './bench/crowds/overload.mjs';
import { benchEndAll } from './bench/end-all.mjs';
import { benchExpress } from './bench/express.mjs';
import { benchIdle } from './bench/idle/idle.mjs';
import { benchQuiet } from './bench/idle/quiet.mjs';
import { benchProxies } from './bench/proxies/proxies.mjs';
import { benchLogRoom, benchSessionLog } from './bench/session-log.mjs';
import { benchSessions } from './bench/sessions.mjs';
import { benchPage } from './bench/site/page.mjs';
import { benchSocketRecovery } from './bench/sockets/recovery.mjs';
import { benchRestart } from './bench/stacks/restart.mjs';
import { benchLayers, benchSizes, benchStack, benchWrite } from './bench/stacks/stack.mjs';
import { benchSteps } from './bench/stacks/steps.mjs';

/** A benchmark stays only while a page or a test cites its figures. */
const parts = {
  stack: benchStack,
  write: benchWrite,
  page: benchPage,
  sizes: benchSizes,
  layers: benchLayers,
  steps: benchSteps,
  sessions: benchSessions,
  express: benchExpress,
  proxies: benchProxies,
  // These three import the helpers of the tests, which are TypeScript.
  survival: async () => (await tsImport('./bench/survival/survival.mjs', import.meta.url)).benchSurvival(),
  peers: async () => (await tsImport('./bench/peers/peers.mjs', import.meta.url)).benchPeers(),
  dashboard: async () => (await tsImport('./bench/dashboard.mjs', import.meta.url)).benchDashboard(),
  'after-kill': benchAfterKill,
  deploy: benchDeploy,
  restart: benchRestart,
  crowd: benchCrowd,
  overload: benchOverload,
  blocks: benchBlocks,
  idle: benchIdle,
  quiet: benchQuiet,
  'session-log': benchSessionLog,
  'log-room': benchLogRoom,
  'socket-recovery': benchSocketRecovery,
  'end-all': benchEndAll,
  counting: benchCounting,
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
