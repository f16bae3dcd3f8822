import { type Invocation, printResult } from '@limpet/cli-base/line/command';
import { ago } from '@limpet/cli-base/terminal/units';
import { attempt, LimpetError } from '@limpet/core';
import {
  asleepSince,
  domainsOf,
  findFrontWarnings,
  keepAwake,
  readLastBackup,
  readServices,
  readSleepPhase,
  type Service,
  waitWhile,
  wake,
  warnOfOpenFolder,
} from '@limpet/service';
import { formatBackup } from '../output/format-backup.ts';
import { formatMaintenance, formatOutsideProblems } from '../output/format-status.ts';
import { findLiveCommit } from './releases.ts';

/* What the commands that talk to a cluster do on a site with `--sleep-after`. */

/** These only look, or deal with sleep themselves. Every other command wakes the site, and keeps it awake while it runs. */
const leaveAsleep: readonly string[] = ['status', 'logs', 'top', 'dashboard', 'releases', 'upgrade'];
/** These need no cluster, but keep one awake. */
const keepOnly: readonly string[] = ['run', 'notify'];

const findService = (runDir: unknown): Service | undefined =>
  attempt(readServices, []).find((service) => service.runDir === runDir);

/** The site does not fall asleep until the result is disposed. `call` names its run directory with a flag. */
export async function wakeFor(command: string, { flags, problems, screen }: Invocation): Promise<Disposable | null> {
  const isNeeded = !leaveAsleep.includes(command) && problems.length === 0;
  const service = isNeeded ? findService(flags.get('--run-dir')?.[0]) : undefined;
  if (service === undefined) return null;
  return await (keepOnly.includes(command)
    ? keepAwake(service)
    : wake(service, (line) => screen.err(`limpet: ${line}`)));
}

/** Such as `since 2027-01-10 14:30 (3 h ago)`, in local time. */
function formatSince(sinceMs: number): string {
  const time = Temporal.Instant.fromEpochMilliseconds(sinceMs).toZonedDateTimeISO(Temporal.Now.timeZoneId());
  return `since ${time.toPlainDateTime().toString({ smallestUnit: 'minute' }).replace('T', ' ')} (${ago(sinceMs)})`;
}

/** Prints the status of a sleeping site. Returns false, and prints nothing, if the run directory belongs to none. */
export async function printAsleep(call: Invocation, runDir: string): Promise<boolean> {
  const service = findService(runDir);
  if (service === undefined) return false;
  await waitWhile(service, 'falling-asleep');
  const sinceMs = asleepSince(service);
  if (sinceMs === null) return false;
  const backup = readLastBackup(service.name);
  const notifyFailure = (await import('../notify/ledger-file.ts')).readLedger(runDir).failure;
  const { readMaintenance, runDirectoryAt } = await import('@limpet/supervisor');
  const record = readMaintenance(runDirectoryAt(runDir));
  const closed = record === null ? {} : { maintenance: { sinceMs: record.sinceMs } };
  const [domain] = domainsOf(service);
  const live = findLiveCommit(call, runDir, null);
  printResult(
    call,
    { asleep: { sinceMs }, ...(live && { commit: live.commit }), ...closed, ...(backup && { backup }) },
    [
      `${service.name} is asleep ${formatSince(sinceMs)}. The next request${domain ? ` to https://${domain}/` : ''} wakes it`,
      ...formatMaintenance(closed),
      ...(live === null ? [] : [live.line]),
      ...formatBackup(backup),
      ...findFrontWarnings(service),
      ...warnOfOpenFolder(service),
      ...formatOutsideProblems({ ...(backup && { backup }), ...(notifyFailure && { notifyFailure }) }),
    ],
  );
  return true;
}

/** Says why a service has no cluster. The usual advice, `limpet start`, would run a second one beside its socket, as the wrong user. */
export function adviseForService(error: unknown): void {
  if (!(error instanceof LimpetError) || error.code !== 'LIMPET_NO_CLUSTER') return;
  const service = findService(error.detail.dir);
  if (service === undefined) return;
  const { name } = service;
  const toWake = `send it a request, or run \`systemctl start ${name}\``;
  error.message = `the service ${name} ${
    {
      asleep: `is asleep: ${toWake}`,
      'falling-asleep': `is falling asleep: ${toWake}`,
      waking: 'is starting: try again in a moment',
      other: `is not running: start it with \`systemctl start ${name}\`, or see \`journalctl -u ${name}\``,
    }[attempt(() => readSleepPhase(service), 'other' as const)]
  }`;
}
