import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import {
  clientCommand,
  connect,
  findRunDir,
  flag,
  type Invocation,
  jsonFlag,
  printResult,
  usageError,
} from '@limpet/cli-base/line/command';
import { runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { LimpetError, verdicts } from '@limpet/core';
import { commitOf, readServices, realOf, serviceError, stateFolderOf } from '@limpet/service';
import {
  describeRelease,
  GitRepository,
  hasMigrated,
  PushSite,
  restorePrevious,
  staysMigrated,
} from '@limpet/service/push';
import { listUnapplied } from '../output/release-settings.ts';
import { deployRelease, describeWait } from './deploy.ts';

export const rollback = clientCommand({
  name: 'rollback',
  usage: 'rollback [--previous] [options]',
  summary: 'rolls back to the previous version, or to the release before the last push',
  about:
    'Sends all users back to the previous version at once, with their latest data, and stops the new version. This works while a deploy is moving the users or monitoring the new version, and for as long as --keep-old keeps the previous version running. At any other time, deploy the old file again. If you deploy with git push, --previous works at any time.',
  flags: [
    flag(
      '--previous',
      'Points the current symlink to the release before the last push, and moves all users to it. Like a push, it stops if it would lose data. Running it again changes nothing.',
    ),
    flag(
      '--leave <path>',
      'With --previous: rolls back without keeping this path of the current release; may be repeated.',
      'values',
    ),
    jsonFlag,
  ],
  examples: [
    ['limpet rollback', 'during a deploy, or within the --keep-old time'],
    ['limpet rollback --previous', 'rolls back the last push'],
  ],
  async run(call) {
    if (call.flags.has('--previous')) return await rollBackPush(call);
    if (call.flags.has('--leave')) throw usageError('--leave is for limpet rollback --previous');
    const ask = await connect(call);
    const refuse = (error: unknown) => suggestPrevious(call, error);
    const { appFile } = await ask('status', null).catch(refuse);
    const migrated = foldersFrom(appFile ?? '/').some(hasMigrated) ? [staysMigrated] : [];
    const name = await ask('rollback', null).catch(refuse);
    return runToCompletion(call, {
      endsWorkers: true,
      ...verdicts.rollback(name),
      describe: ({ versions: [main], lastRecall }) =>
        `all users go to ${name}; stopping the nodes of ${main?.name === name ? lastRecall?.version : main?.name}`,
      notes: (status) => [
        ...describeWait(status),
        ...(status.lastRecall?.warning ? [status.lastRecall.warning] : []),
        ...migrated,
      ],
      done: `${name} serves all users again`,
    });
  },
});

const noneKept = 'no old version is kept';

/** Throws the error of a plain rollback, and mentions `--previous` if that has a release to return to. */
async function suggestPrevious(call: Invocation, error: unknown): Promise<never> {
  if (!(error instanceof LimpetError)) throw error;
  const advice = await describePrevious(call).catch(() => null);
  if (advice === null) throw error;
  // The cluster would advise a deploy of the old file, which leaves the link `current` at the bad release.
  if (error.message.includes(noneKept)) throw new LimpetError(error.code, { why: `${noneKept}. ${advice}` });
  call.screen.err(advice);
  throw error;
}

async function describePrevious(call: Invocation): Promise<string | null> {
  const site = new PushSite(await findSiteFolder(call, await findRunDir(call)), call);
  const status = await (await connect(call))('status', null).catch(() => null);
  const [previous, serving] = [realOf(join(site.folder, 'previous')), site.releaseOf(status) ?? realOf(site.current)];
  if (previous === null || previous === serving || status?.rollout) return null;
  const release = describeRelease(new GitRepository(join(site.folder, 'repo.git')), previous);
  return `To go back to ${release}, run limpet rollback --previous`;
}

async function rollBackPush(call: Invocation): Promise<0> {
  const { flags, screen } = call;
  const runDir = await findRunDir(call);
  const left = flags.get('--leave') ?? [];
  if (left.includes('')) throw usageError('--leave needs a path');
  const folder = await findSiteFolder(call, runDir);
  const repository = new GitRepository(join(folder, 'repo.git'));
  // It runs the programs of the releases, which root must not do for another user.
  if (statSync(repository.folder).uid !== process.getuid?.())
    throw serviceError(`${repository.folder} belongs to another user: run the command as that user`);
  screen.progress(null);
  const site = new PushSite(folder, call, runDir);
  const restored = await restorePrevious({ site, repository, left, say: site.say }, deployRelease);
  const { release, isServing, isChanged } = restored;
  const state = `${describeRelease(repository, release)} ${isServing ? 'serves' : 'serves from the next start on'}`;
  return printResult(call, { done: true, commit: commitOf(release) ?? null, ...restored }, [
    isChanged
      ? `The last push is rolled back: ${state}. Revert or fix its commits before you push again.`
      : `The last push is already rolled back: ${state}. To go further back, push a revert.`,
    ...(await listUnapplied(call, site)),
  ]);
}

/** The folder with the cluster's repository and releases. */
async function findSiteFolder(call: Invocation, runDir: string): Promise<string> {
  const service = readServices().find((one) => one.runDir === runDir);
  const ask = await connect(call);
  const inside = service?.hasReleases ? stateFolderOf(service.name) : (await ask('status', null)).appFile;
  const folder = (inside === null ? [] : foldersFrom(realOf(inside) ?? inside)).find((one) =>
    ['repo.git', 'releases'].every((name) => existsSync(join(one, name))),
  );
  if (folder !== undefined) return folder;
  throw serviceError(
    '--previous needs the release folders that git pushes create, and this cluster has none. During a deploy, or within the --keep-old time, run limpet rollback. At any other time, run limpet deploy <the old file>',
  );
}
