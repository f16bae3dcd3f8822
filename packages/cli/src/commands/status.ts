import { clientCommand, findRunDir } from '@limpet/cli-base/line/command';
import { formatError } from '@limpet/cli-base/terminal/screen';
import { LimpetError } from '@limpet/core';
import {
  findFrontWarnings,
  findUpgradeWarnings,
  readLastBackup,
  readServices,
  warnOfOpenFolder,
} from '@limpet/service';
import { formatBackup } from '../output/format-backup.ts';
import {
  formatOutsideProblems,
  formatProblems,
  formatStatus,
  formatUnsupervised,
  isUpgrading,
} from '../output/format-status.ts';
import { findLiveCommit } from '../steps/releases.ts';
import { printAsleep } from '../steps/sleep.ts';

export const status = clientCommand({
  name: 'status',
  usage: 'status [options]',
  summary: 'shows nodes, sessions, balancers and addresses',
  about:
    "Shows the addresses, the live commit, each node's status, uptime, restarts, CPU, memory and sessions, the jobs, and limits that have refused requests. If the supervisor is gone, it lists the remaining processes and exits 1. It does not wake a sleeping site. If you have several services and run it outside their folders, it lists them all.",
  examples: [
    ['limpet status', 'the cluster started in this folder'],
    ['limpet status --service blog', 'one of several services'],
    ['limpet status --run-dir /var/run/shop --json', 'another cluster, as JSON'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster, describeUnsupervised, signedUrl } = await import('@limpet/supervisor');
    const service = readServices().find((one) => one.runDir === runDir);
    const backup = service === undefined ? null : readLastBackup(service.name);
    try {
      const found = await askCluster(runDir, 'status', null);
      const live = findLiveCommit(call, runDir, found);
      if (call.flags.has('--json')) call.screen.out(JSON.stringify({ ...found, ...(live && { commit: live.commit }) }));
      else {
        const url = call.screen.isTerminal ? signedUrl(runDir, found.admin.url) : found.admin.url;
        const warnings = isUpgrading(found) ? [] : await findUpgradeWarnings(runDir);
        const ofService = [...formatBackup(backup), ...findFrontWarnings(service), ...warnOfOpenFolder(service)];
        call.screen.lines([
          ...formatStatus({ ...found, admin: { url }, live: live?.line }),
          ...ofService,
          ...warnings,
          ...formatProblems(found),
        ]);
      }
      return 0;
    } catch (error) {
      if (error instanceof LimpetError && error.code === 'LIMPET_NO_CLUSTER' && (await printAsleep(call, runDir)))
        return 0;
      if (error instanceof LimpetError && error.code === 'LIMPET_NO_CLUSTER' && backup && !call.flags.has('--json'))
        call.screen.lines([...formatBackup(backup), ...formatOutsideProblems({ backup })]);
      if (!(error instanceof LimpetError) || error.code !== 'LIMPET_UNSUPERVISED') throw error;
      const { code, message } = error;
      const left = describeUnsupervised(runDir);
      if (call.flags.has('--json')) call.screen.out(JSON.stringify({ ...left, error: { code, message } }));
      else {
        call.screen.lines(formatUnsupervised(left));
        call.screen.err('', formatError(error, call.screen));
      }
      return 1;
    }
  },
});
