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
import { commitOf, realOf, serviceError } from '@limpet/service';
import {
  describeRelease,
  findPrevious,
  hasMigrated,
  PushSite,
  restoreRelease,
  staysMigrated,
} from '@limpet/service/push';
import { listUnapplied } from '../output/release-settings.ts';
import { findServiceSite, findSiteAbove, openRepository } from '../steps/releases.ts';
import { deployRelease, describeWait } from './deploy.ts';

export const rollback = clientCommand({
  name: 'rollback',
  usage: 'rollback [--previous | --to <commit>] [options]',
  summary: 'rolls back to the previous version, or to the release of an earlier push',
  about:
    'Sends all users back to the previous version at once, with their latest data, and stops the new version. This works while a deploy is moving the users or monitoring the new version, and for as long as --keep-old keeps the previous version running. At any other time, deploy the old file again. If you deploy with git push, --previous and --to work at any time.',
  flags: [
    flag(
      '--previous',
      'Points the current symlink to the release before the last push, and moves all users to it. Like a push, it stops if it would lose data. Running it again changes nothing.',
    ),
    flag(
      '--to <commit>',
      'Like --previous, but for any release that limpet releases lists, including a newer one. The first four or more characters of its commit are enough.',
    ),
    flag(
      '--leave <path>',
      'With --previous or --to: rolls back without keeping this path of the current release; may be repeated.',
      'values',
    ),
    jsonFlag,
  ],
  examples: [
    ['limpet rollback', 'during a deploy, or within the --keep-old time'],
    ['limpet rollback --previous', 'rolls back the last push'],
    ['limpet rollback --to 3f2a1bc', 'returns to the release of that commit'],
  ],
  async run(call) {
    const [to] = call.flags.get('--to') ?? [];
    if (to !== undefined && call.flags.has('--previous')) throw usageError('give either --previous or --to');
    if (to !== undefined || call.flags.has('--previous')) return await rollBackPush(call, to);
    if (call.flags.has('--leave')) throw usageError('--leave is for limpet rollback --previous or --to');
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
  const [previous, serving] = [findPrevious(site), site.releaseOf(status) ?? realOf(site.current)];
  if (previous === null || previous === serving || status?.rollout) return null;
  const release = describeRelease(openRepository(site.folder), previous);
  return `To go back to ${release}, run limpet rollback --previous`;
}

/** `to` is undefined for `--previous`. */
async function rollBackPush(call: Invocation, to: string | undefined): Promise<0> {
  const { flags, screen } = call;
  const runDir = await findRunDir(call);
  const left = flags.get('--leave') ?? [];
  if (left.includes('')) throw usageError('--leave needs a path');
  const folder = await findSiteFolder(call, runDir);
  const repository = openRepository(folder);
  screen.progress(null);
  const site = new PushSite(folder, call, runDir);
  const restored = await restoreRelease({ site, repository, left, to, say: site.say }, deployRelease);
  const { release, isServing, isChanged } = restored;
  const state = `${describeRelease(repository, release)} ${isServing ? 'serves' : 'serves from the next start on'}`;
  const ofPrevious = isChanged
    ? `The last push is rolled back: ${state}. Revert or fix its commits before you push again.`
    : `The last push is already rolled back: ${state}. To go further back, choose a commit from limpet releases, and pass it to --to.`;
  const ofNamed = isChanged
    ? `Done: ${state}. The branch in git has not moved, so the next push deploys all of its commits.`
    : `Nothing has changed: ${state}.`;
  return printResult(call, { done: true, commit: commitOf(release) ?? null, ...restored }, [
    to === undefined ? ofPrevious : ofNamed,
    ...(await listUnapplied(call, site)),
  ]);
}

/** The folder with the cluster's repository and releases. */
async function findSiteFolder(call: Invocation, runDir: string): Promise<string> {
  const ask = await connect(call);
  const folder = findServiceSite(runDir) ?? findSiteAbove((await ask('status', null)).appFile);
  if (folder !== undefined) return folder;
  throw serviceError(
    `${call.flags.has('--to') ? '--to' : '--previous'} needs the release folders that git pushes create, and this cluster has none. During a deploy, or within the --keep-old time, run limpet rollback. At any other time, run limpet deploy <the old file>`,
  );
}
