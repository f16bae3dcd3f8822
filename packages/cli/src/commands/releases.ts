import { clientCommand, connect, findRunDir, printResult } from '@limpet/cli-base/line/command';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import { LimpetError } from '@limpet/core';
import { serviceError } from '@limpet/service';
import { formatSubject, type KeptRelease, listKeptReleases, PushSite } from '@limpet/service/push';
import { findLiveRelease, findServiceSite, findSiteAbove, openRepository } from '../steps/releases.ts';

export const releases = clientCommand({
  name: 'releases',
  usage: 'releases [options]',
  summary: 'lists the releases of git pushes to which you can roll back',
  about:
    'Lists the kept releases, the newest first, with their commit, the time of the push and the subject, and marks the live one. Pass a value from the first column to limpet rollback --to. It also works while the site is stopped.',
  examples: [['limpet releases', 'the releases of this site']],
  async run(call) {
    const runDir = await findRunDir(call);
    const status = await (await connect(call))('status', null).catch((error: unknown) => {
      if (error instanceof LimpetError && error.code !== 'LIMPET_OTHER_USER') return null;
      throw error;
    });
    const places = status === null ? [runDir, call.folder] : [status.appFile];
    const folder = findServiceSite(runDir) ?? places.map(findSiteAbove).find(Boolean);
    if (folder === undefined)
      throw serviceError(
        'there are no releases here, because only git pushes create them. To deploy with git, run limpet service install --git',
      );
    const live = findLiveRelease(new PushSite(folder, call, runDir), status);
    const kept = listKeptReleases(folder, openRepository(folder), live);
    const rows = kept.map((one) => cellsOf(one, status === null ? 'current' : 'live'));
    return printResult(call, { releases: kept }, formatTable(['commit', 'time (UTC)', 'state', 'subject'], rows));
  },
});

/** Without a cluster, no release is live yet, and the current one is the one that a start runs. */
const cellsOf = ({ id, atMs, isLive, commit, subject }: KeptRelease, mark: string): readonly string[] => [
  id,
  new Date(atMs).toISOString().slice(0, 16).replace('T', ' '),
  isLive ? mark : '',
  commit === null ? '(the app as it was installed)' : formatSubject(subject ?? ''),
];
