import { existsSync } from 'node:fs';
import {
  clientCommand,
  connect,
  type ExitCode,
  findRunDir,
  flag,
  type Invocation,
  jsonFlag,
  usageError,
} from '@limpet/cli-base/line/command';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { printableLines } from '@limpet/cli-base/terminal/screen';
import { count } from '@limpet/cli-base/terminal/units';
import { isSupported, LimpetError, release } from '@limpet/core';
import {
  findUnitObstacle,
  formatUpgradeByRestart,
  isPushing,
  readServices,
  repositoryOf,
  type Service,
  serviceError,
} from '@limpet/service';
import { beginUpgrade, stepFlag } from '@limpet/service/upgrade';
import type { OptionDifference, Status } from '@limpet/supervisor';
import { readProcList } from '@limpet/system';
import { formatChange } from '../output/format-events.ts';
import { planNextStart } from './start.ts';

export const upgrade = clientCommand({
  name: 'upgrade',
  usage: 'upgrade [--all] [--restart] [--json]',
  summary: 'upgrades a service to the installed Limpet and Node, while the site keeps serving',
  about:
    'Run it as root after you have installed a new Limpet or Node. It checks that they can take over the running service, and then replaces the supervisor, the balancers and the workers. Each new balancer accepts connections before an old one stops, and the nodes restart one at a time. If a new process does not start, the command stops there and fails, and the old processes keep serving. If the app has no Limpet of its own, its service gets a copy of the globally installed Limpet, and keeps its previous copy if the upgrade fails. The command downloads nothing.',
  flags: [
    flag('--all', 'Upgrades every service in turn, and stops at the first failure.'),
    flag(
      '--restart',
      'Restarts the service, for when the new version cannot take over while it runs. New requests wait meanwhile.',
    ),
    { ...flag(`${stepFlag} <name>`, "Root has the service's own Limpet take this step."), isHidden: true },
    jsonFlag,
  ],
  examples: [
    ['limpet upgrade', 'after apt-get has installed a new Node'],
    ['limpet upgrade --service shop', 'one of several services'],
    ['limpet upgrade --all', 'after npm install -g has installed a new Limpet'],
  ],
  async run(call) {
    const [step] = call.flags.get(stepFlag) ?? [];
    if (step === undefined) return await beginUpgrade(call);
    const runDir = await findRunDir(call);
    const service = readServices().find((one) => one.runDir === runDir);
    if (service !== undefined && (step === 'check' || step === 'check-restart'))
      return await check(call, service, step === 'check-restart');
    if (service !== undefined && step === 'finish') return await finish(call, service);
    throw usageError(`${stepFlag} is for Limpet itself: run limpet upgrade without it`);
  },
});

/** Whether this Limpet and this Node can take the cluster over now, or with `isRestart` start it anew. Changes nothing. */
async function check(call: Invocation, service: Service, isRestart: boolean): Promise<ExitCode> {
  const { findRunningVersions, findUnfinished, inheritOptions, runDirectoryAt } = await import('@limpet/supervisor');
  const run = runDirectoryAt(service.runDir);
  const refusalOf = (running: unknown): Error =>
    serviceError(
      `Limpet ${release.version} cannot work with the processes of Limpet ${running}. Run: ${formatUpgradeByRestart(service)}`,
    );
  const status = await (await connect(call))('status', null).catch((error: unknown) => {
    throw error instanceof LimpetError && error.code === 'LIMPET_OTHER_VERSION'
      ? refusalOf(error.detail.running)
      : error;
  });
  // An unfinished upgrade leaves processes that are older than their supervisor.
  const unsupported = findRunningVersions(service.runDir).find(({ limpet }) => !isSupported(limpet));
  if (unsupported !== undefined && !isRestart) throw refusalOf(unsupported.limpet);
  const unfinished =
    findUnfinished(status, existsSync(run.testCluster)) ??
    ((await isPushing(repositoryOf(service.name)))
      ? 'a push or a rollback is under way: wait until it has ended'
      : null);
  if (unfinished !== null) throw serviceError(unfinished);
  // The next supervisor reads the configuration with the command line and the variables of the unit, as the running one has them.
  for (const [, name = '', value] of readProcList(status.supervisor.pid, 'environ').map(
    (entry) => /^([^=]*)=(.*)$/s.exec(entry) ?? [],
  ))
    process.env[name] = value;
  const obstacle = findUnitObstacle(service, status.supervisor.pid, isRestart) ?? (await findRefusedCode(call));
  if (obstacle !== null) throw serviceError(obstacle);
  const words = readProcList(status.supervisor.pid, 'cmdline');
  const given = await planNextStart(call, words.slice(words.indexOf('start') + 1));
  try {
    inheritOptions(given, run);
  } catch (error) {
    if (!(error instanceof LimpetError) || !error.code.startsWith('LIMPET_OTHER_')) throw error;
    throw serviceError(`${error.message}\nUndo that change, or run: ${formatUpgradeByRestart(service)}`);
  }
  return 0;
}

async function findRefusedCode(call: Invocation): Promise<string | null> {
  const file = await (await connect(call))('refused-file', null);
  if (file === null) return null;
  return `${file} has changed for a version that has failed its test or was rolled back, and new workers would run it. Restore or fix the code first. If you want to serve the code as it is, run limpet restart first`;
}

/** Has the new supervisor replace the other processes, and follows that. */
async function finish(call: Invocation, { name }: Service): Promise<ExitCode> {
  const differences = await (await connect(call))('upgrade', null);
  if (differences.some(endsAdoption) && !call.flags.has('--json'))
    call.screen.out(`warning: ${explainEndOfAdoption(name)}`);
  const notes = [
    ...differences
      .filter(({ option }) => option === 'environment')
      .map((one) => `${formatChange(one)}, and the new workers get the new values`),
    ...differences
      .filter((one) => one.takes === 'stop' && !endsAdoption(one))
      .map((one) => `${formatChange(one)}; not applied until: systemctl restart ${name}`),
    ...differences.filter(({ takes }) => takes === 'scale').map((one) => explainNodeChange(name, one)),
  ];
  let warned = 0;
  return await runToCompletion(call, {
    endsWorkers: true,
    onStatus({ upgrade }) {
      const warnings = upgrade?.warnings ?? [];
      if (!call.flags.has('--json'))
        call.screen.lines(warnings.slice(warned).map((one) => `warning: ${printableLines(one)}`));
      warned = warnings.length;
    },
    fields: { differences },
    isDone: ({ upgrade }) => upgrade?.step === 'done',
    failure({ upgrade, ring, appFile }) {
      if (upgrade === undefined) return 'another supervisor has taken over: run limpet upgrade again';
      if (upgrade.failure === undefined) return null;
      const left = appFile === null || ring.length > 0 ? 'The old processes keep serving' : 'No node serves';
      return `${upgrade.failure}\n${left}. Fix the cause, and then run limpet upgrade again.`;
    },
    describe: describeUpgradeStep,
    notes: () => notes,
    done: ({ upgrade }) =>
      upgrade?.from === upgrade?.to
        ? `${name} has new processes, which run ${upgrade?.to} as the old ones did`
        : `${name} has changed from ${upgrade?.from} to ${upgrade?.to}`,
  });
}

/** Adoption also ends if the owner has changed nothing, in a cluster that adopts only because an earlier start has. */
const endsAdoption = ({ option, given }: OptionDifference): boolean => option === 'adoptSessions' && given === 'off';

const explainEndOfAdoption = (name: string): string =>
  `${name} keeps adopting the sessions of memory stores for now, but will stop at its next start, which signs those users out. If the app's accounts are in a database, add "adoptSessions: on" to its configuration file, or run: limpet service install --adopt-sessions on. Otherwise a user can get another's account until you run: systemctl restart ${name}`;

const explainNodeChange = (name: string, { running, given }: OptionDifference): string =>
  `${name} keeps its number of nodes for now, but its next start or reload changes --nodes from ${running} to ${given}. To keep ${running}, add "nodes: ${running}" to its configuration file, or run: limpet service install --nodes ${running}`;

function describeUpgradeStep(status: Status): string {
  const { upgrade, restarts } = status;
  if (upgrade?.step === 'balancers') return 'starting new balancers';
  if (upgrade?.step === 'requests')
    return 'the new balancers are accepting connections, and the old ones are finishing their requests';
  if (upgrade?.step === 'trial')
    return 'checking that the app starts, because its only worker has to stop before the next one starts';
  return `${restarts.length > 0 ? `${count(restarts.length, 'node')} left to restart · ` : ''}${describeMove(status)}`;
}
