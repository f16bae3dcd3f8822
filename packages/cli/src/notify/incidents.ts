import { type CurrentProblem, shellWord } from '@limpet/core';
import type { DeathReport, JobStatus, Status } from '@limpet/supervisor';
import type { Incident } from './ledger.ts';

/* The texts of the notifications. They may go to a public channel, so they quote no reason, error or path that the app could choose. */

export interface NotifiedSite {
  /** Null for a cluster that is no service. */
  readonly service: string | null;
  readonly runDir: string;
}

const commandFor = ({ service, runDir }: NotifiedSite, ...words: readonly string[]): string =>
  ['limpet', ...words, ...(service === null ? ['--run-dir', shellWord(runDir)] : ['--service', service])].join(' ');

/** ` (exit 1)`, ` (SIGKILL)`. The rest of `how` may say where the app has hung. */
function describeEnd(how: string): string {
  if (how.startsWith('killed')) return ' (it hung)';
  const [end] = /^(?:exit \d+|SIG[A-Z\d]+)(?:, out of memory)?/.exec(how) ?? [];
  return end === undefined ? '' : ` (${end})`;
}

export function describeWorkerDeath(site: NotifiedSite, report: DeathReport): Incident {
  const { node, how, successor, lost, ownSessions } = report;
  const service =
    successor === 'next-worker'
      ? 'Its visitors had to wait for a new worker.'
      : 'Other nodes have taken over its visitors.';
  const sessions = lost || ownSessions === 'memory' ? ' Its users were signed out.' : '';
  return {
    event: 'worker-died',
    what: `the worker of ${node} has died${describeEnd(how)}`,
    visitors: `${service} Requests that it was handling may have failed.${sessions}`,
    logs: commandFor(site, 'logs', node),
  };
}

export const describeBalancerDeath = (site: NotifiedSite, name: string, how: string): Incident => ({
  event: 'balancer-died',
  what: `the balancer ${name} has died${describeEnd(how)}`,
  visitors: 'Visitors who were connected to it have lost their connections. Limpet starts a new balancer.',
  logs: commandFor(site, 'logs', name),
});

export const describeJobDeath = (site: NotifiedSite, { id, lastEnd }: JobStatus): Incident => ({
  event: 'job-died',
  job: id,
  what: `the job ${id} has died${describeEnd(lastEnd?.how ?? '')}`,
  visitors: "Visitors are still served, but the job's work waits until Limpet has started it again.",
  logs: commandFor(site, 'logs', id),
});

export const describeRollback = (site: NotifiedSite, version: string): Incident => ({
  event: 'rolled-back',
  what: `the deploy of ${version} was rolled back`,
  visitors: 'Visitors get the previous version. Some may have seen errors or waited meanwhile.',
  logs: commandFor(site, 'logs'),
});

export const describeFailedStart = (site: NotifiedSite, isHanging: boolean, isServed: boolean): Incident => ({
  event: 'start-failed',
  what: isHanging ? 'the service has not started after two minutes' : 'the service cannot start',
  visitors: isServed
    ? 'Its earlier processes still serve visitors, but nothing restarts them if they die.'
    : 'Visitors cannot reach the site.',
  logs:
    site.service === null
      ? `${commandFor(site, 'logs')}, and the output of limpet start`
      : `journalctl -u ${site.service}`,
  resolved: 'the service is serving again',
});

/** Null for a problem that has no notification of its own. */
export function describeProblem(
  site: NotifiedSite,
  { kind: event, names, text }: CurrentProblem,
  status?: Pick<Status, 'ring' | 'jobs'>,
): Incident | null {
  const what = text.charAt(0).toLowerCase() + text.slice(1);
  const [name = ''] = names;
  const logs = commandFor(site, 'logs', ...names.slice(0, 1));
  const ofJob = { event, job: name, logs, visitors: "Visitors are still served, but the job's work is not done." };
  const ofBackup = { event, what, logs: 'journalctl -u limpet-backup', visitors: 'Visitors are not affected.' };
  switch (event) {
    case 'node-down': {
      const visitors = status?.ring.length ? 'The other nodes serve all visitors.' : 'Visitors get errors.';
      return {
        event,
        what: `the app does not start on ${names.join(', ')}`,
        visitors,
        logs,
        resolved: 'all nodes are up again',
      };
    }
    case 'job-failed': {
      const how = describeEnd(status?.jobs?.find(({ id }) => id === name)?.lastEnd?.how ?? '');
      return {
        ...ofJob,
        what: `a run of the job ${name} has failed${how}`,
        resolved: `the job ${name} no longer fails`,
      };
    }
    case 'job-overdue':
      return { ...ofJob, what: `${what}, and blocks its next runs`, resolved: `the job ${name} is no longer overdue` };
    case 'requests-failing':
      return {
        ...{ event, logs, what: 'most requests have been failing for minutes' },
        ...{ visitors: 'Visitors get errors with a status of 500 or above.', resolved: 'most requests succeed again' },
      };
    case 'store-failing':
      return {
        ...{ event, what, logs, visitors: 'Visitors get errors when they sign in, or when their session changes.' },
        resolved: 'no write of a session has been refused for a minute',
      };
    case 'certificate-expiring':
      return {
        ...{ event, what, logs, visitors: 'From that day on, browsers refuse the site.' },
        resolved: 'no certificate is about to expire any more',
      };
    case 'backup-failed':
    case 'backup-overdue':
      return { ...ofBackup, resolved: 'the backup works again' };
    default:
      return null;
  }
}

/**
 * Whether a problem that is not in the list has really ended. A new supervisor knows nothing at first, and would otherwise announce the
 * end of each problem, and then its return.
 */
export function isKnownToBeOver(event: string, status: Status): boolean {
  const { nodes, recentRequests, certificates, supervisor } = status;
  switch (event) {
    case 'node-down':
      return nodes.every(({ mode, health }) => mode === 'drain' || health === 'alive');
    case 'requests-failing':
      return recentRequests !== undefined;
    case 'store-failing':
      return supervisor.uptimeMs >= 60_000;
    case 'certificate-expiring':
      return certificates !== undefined || status.url.startsWith('http:');
    // Only a backup ends its problems, because its record may be on a full disk.
    default:
      return event === 'job-failed' || event === 'job-overdue';
  }
}
