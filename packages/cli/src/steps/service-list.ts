import { type Invocation, printResult } from '@limpet/cli-base/line/command';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import { formatAge } from '@limpet/cli-base/terminal/units';
import { refuseProblems } from '@limpet/config';
import { attempt, findOutsideProblems, printable } from '@limpet/core';
import {
  addressesOfSocket,
  askStatus,
  asleepSince,
  domainsOf,
  findAccount,
  findFrontWarnings,
  findUpgradeWarnings,
  isRoot,
  type LastBackup,
  parseResult,
  readLastBackup,
  readServices,
  type Service,
  Units,
  userOf,
  warnOfOpenFolder,
} from '@limpet/service';
import type { Status } from '@limpet/supervisor';
import { formatBackupAge } from '../output/format-backup.ts';
import { formatReason, formatStatus } from '../output/format-status.ts';

/* `limpet status` outside the folders of several services. */

/** The numbers are null unless the service has reported them. */
interface ListedService {
  readonly name: string;
  readonly address: string | null;
  readonly state: 'running' | 'asleep' | 'starting' | 'stopping' | 'stopped' | 'failed' | 'hangs';
  /** In milliseconds since the epoch. Present while it is asleep. */
  readonly asleepSinceMs?: number;
  readonly nodes: { readonly alive: number; readonly total: number } | null;
  readonly jobs: number | null;
  /** Of its nodes and jobs. */
  readonly memoryBytes: number | null;
  readonly warning: string | null;
  /** Present if the running service has reported maintenance mode. */
  readonly maintenance?: true;
  /** Present if the server makes backups. */
  readonly backup?: LastBackup;
}

const states: Readonly<Record<string, ListedService['state']>> = {
  active: 'running',
  reloading: 'running',
  activating: 'starting',
  deactivating: 'stopping',
  failed: 'failed',
};

/** All services are asked at once, and each question starts a Node. */
const planWaitMs = (services: number): number => 3_000 + 500 * services;

export async function listServices(call: Invocation): Promise<0> {
  refuseProblems(call.problems);
  const installed = readServices();
  const described = await Promise.all(installed.map((one) => describeService(one, planWaitMs(installed.length))));
  const services = described.map(withBackup);
  const ofBackups = services.some(({ backup }) => backup) ? ['backup'] : [];
  return printResult(call, { services }, [
    ...formatTable(['service', 'address', 'state', 'nodes', 'jobs', 'memory', ...ofBackups], services.map(cellsOf)),
    ...services.flatMap(({ name, warning }) => (warning === null ? [] : `warning: ${name}: ${printable(warning)}`)),
  ]);
}

function withBackup(listed: ListedService): ListedService {
  const backup = readLastBackup(listed.name);
  if (backup === null) return listed;
  return { ...listed, backup, warning: listed.warning ?? findOutsideProblems({ backup })[0]?.text ?? null };
}

const cellsOf = ({
  name,
  address,
  state,
  asleepSinceMs,
  nodes,
  jobs,
  memoryBytes,
  maintenance,
  backup,
}: ListedService): readonly string[] => [
  name,
  address ?? '-',
  maintenance ? 'maintenance' : asleepSinceMs ? `asleep for ${formatAge(Date.now() - asleepSinceMs)}` : state,
  nodes === null ? '-' : nodes.alive === nodes.total ? String(nodes.total) : `${nodes.alive} of ${nodes.total}`,
  String(jobs ?? '-'),
  memoryBytes ? `${Math.round(memoryBytes / 1024 ** 2)} MiB` : '-',
  ...(backup ? [formatBackupAge(backup)] : []),
];

async function describeService(service: Service, waitMs: number): Promise<ListedService> {
  const { name, runDir } = service;
  const [[domain], [socket = null]] = [domainsOf(service), addressesOfSocket(name)];
  const state = states[new Units(name).state] ?? 'stopped';
  const address = domain === undefined ? socket : `https://${domain}/`;
  const [front] = [...findFrontWarnings(service), ...warnOfOpenFolder(service)].map(withoutLabel);
  const known = { name, address, state, nodes: null, jobs: null, memoryBytes: null, warning: front ?? null };
  if (state === 'failed' || state === 'starting') return { ...known, warning: `see journalctl -u ${name}` };
  const asleep = (): ListedService | null => {
    const asleepSinceMs = asleepSince(service);
    return asleepSinceMs === null ? null : { ...known, state: 'asleep', asleepSinceMs };
  };
  if (state !== 'running') return asleep() ?? known;
  const account = findAccount(userOf(service));
  if (!isRoot() && account?.uid !== process.getuid?.()) return known;
  const output = await askStatus(service, waitMs);
  if (output === null)
    return { ...known, state: 'hangs', warning: `it does not report its status: see journalctl -u ${name}` };
  const [advice] = await findUpgradeWarnings(runDir, undefined, isRoot() ? account : null);
  // The app can change its Limpet, which may then print anything.
  const reported = attempt(() => summarize(parseResult(output), advice), null);
  if (reported === null)
    return asleep() ?? { ...known, warning: `its status cannot be read: run limpet status --service ${name}` };
  return { ...known, ...reported, warning: front ?? reported.warning };
}

const withoutLabel = (line: string): string => line.replace(/^warning: /, '');

function summarize(
  status: Status,
  advice = '',
): Pick<ListedService, 'nodes' | 'jobs' | 'memoryBytes' | 'warning' | 'maintenance'> {
  const { nodes, jobs = [], appSessions, appMemory } = status;
  const warnings = [
    ...nodes.flatMap(formatReason),
    ...formatStatus(status).filter((line) => line.startsWith('warning: ')),
    appSessions?.warning,
    ...appMemory,
    advice,
  ];
  return {
    nodes: { alive: nodes.filter(({ health }) => health === 'alive').length, total: nodes.length },
    jobs: jobs.length,
    ...(status.maintenance && { maintenance: true }),
    memoryBytes: [...nodes, ...jobs].reduce((sum, { memoryBytes }) => sum + Number(memoryBytes), 0),
    warning: withoutLabel(warnings.find(Boolean) ?? '') || null,
  };
}
