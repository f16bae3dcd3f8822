import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatCommand } from '../command-line/shell-line.ts';
import { realOf, statOf } from '../service/changes.ts';
import { findNamedPaths, formatInstall, listed } from '../service/own-files.ts';
import { sharedListOf } from '../service/shared-files.ts';
import { findData, withoutLeft } from './find-data.ts';
import { isInUse, madeFileOf, pruneRelease, readRecord, recordMade } from './release-record.ts';
import type { GitRepository } from './repository.ts';
import { SharedLinks } from './shared-links.ts';
import type { PushSite } from './site.ts';

const releasesKept = 10;
const pollMs = 200;

export interface Push {
  readonly site: PushSite;
  readonly repository: GitRepository;
  readonly commit: string;
  /** The arguments of `limpet deploy`. */
  readonly deployWords: readonly string[];
  /** The data that the new release may do without. */
  readonly left: readonly string[];
  say(line: string): void;
}

/** `refused`: nothing has changed, and the same commit can be pushed again. */
export type PushOutcome = 'deployed' | 'refused' | 'failed';

/** Builds a release from the commit, and deploys it unless that would lose data. */
export async function deployPush(push: Push): Promise<PushOutcome> {
  const { site, repository, commit, say } = push;
  const previous = realOf(site.current);
  // They differ while a release waits for the next start, and after a rollback that has left the link.
  const running = [...new Set([previous, previous && site.releaseOf(await site.askStatus())])].flatMap(
    (one) => one ?? [],
  );
  const release = await makeReleaseFolder(push);
  let links: SharedLinks | undefined;
  let outcome: PushOutcome | null = 'failed';
  try {
    repository.extract(commit, release);
    links = new SharedLinks(release, repository, site.service === undefined ? null : findNamedPaths(site.service));
    outcome = prepareRelease(push, release, links, running);
  } finally {
    if (outcome !== null) {
      links?.undo();
      for (const path of [release, madeFileOf(release)]) rmSync(path, { recursive: true, force: true });
    }
  }
  if (outcome !== null) return outcome;
  for (const path of links.unused)
    say(
      `The pushed ${path} is not used, because the releases share ${join(site.folder, 'shared', path)}. To use it, replace that file, or delete its line in ${sharedListOf(site.folder)}.`,
    );

  const verdict = await switchTo(push, release);
  if (verdict !== 'serves' && previous !== null) {
    site.point('current', previous);
    links.undo();
    say(`Nothing was deployed: current points to ${basename(previous)} again.`);
    // Without an answer, a cluster may be starting from the release just now.
    if (verdict === 'rejected' && !isInUse(release)) prune(push, release);
    else reportLeft(push, release, previous);
  }
  if (verdict !== 'serves') return 'failed';
  links.commit();
  if (previous !== null) site.point('previous', previous);
  for (const old of running) reportLeft(push, old, release);
  pruneOld(push);
  return 'deployed';
}

async function makeReleaseFolder({ site, repository, commit }: Push): Promise<string> {
  for (;;) {
    const time = new Date()
      .toISOString()
      .replace(/[-:]|\..*/g, '')
      .replace('T', '-');
    const release = join(site.folder, 'releases', `${time}-${repository.run('rev-parse', '--short', commit)}`);
    if (mkdirSync(release, { recursive: true }) !== undefined) return release;
    await sleep(pollMs);
  }
}

/** Returns null if the release is built, can start, and lacks no data of the `running` ones. */
function prepareRelease(
  push: Push,
  release: string,
  links: SharedLinks,
  running: readonly string[],
): PushOutcome | null {
  const { site, say } = push;
  links.link();
  // A build may migrate a shared database, so the check comes first. Without a record, only a build shows what builds make.
  if (refusesLoss(push, running.filter(readRecord), release)) return 'refused';
  const steps = [
    ['npm', 'ci', '--include=dev'],
    ['npm', 'run', 'build', '--if-present'],
  ];
  for (const step of steps) {
    const { status, error } = site.run(release, step);
    if (status === 0) continue;
    say(`Nothing was deployed: the build has failed${error === undefined ? '' : ` (${error.message})`}.`);
    return 'failed';
  }
  links.link();
  recordMade(release);
  if (statOf(join(release, 'node_modules/.bin/limpet')) === undefined) {
    say('Nothing was deployed: the release has no Limpet. Add it to the dependencies in package.json.');
    return 'failed';
  }
  if (!site.canStart(release)) {
    say(
      'Nothing was deployed: Limpet could not start in this release. Push what it lacks, or name that with limpet service install --shared <path>.',
    );
    return 'failed';
  }
  // The app has gone on writing during the build.
  return refusesLoss(push, running, release) ? 'refused' : null;
}

const adviseSharing = ({ site: { service, folder } }: Push, paths: readonly string[]): string =>
  service === undefined
    ? `stop the app, move that to ${join(folder, 'shared')}, leave a link in its place, and add its path to ${sharedListOf(folder)}`
    : `run on the server, as root: ${formatInstall(service.name, '--shared', paths)}`;

function refusesLoss(push: Push, running: readonly string[], release: string): boolean {
  const { repository, commit, left, say } = push;
  for (const old of running) {
    const data = withoutLeft(findData(old, release, commit, repository).data, left);
    if (data.length === 0) continue;
    const options = [...left, ...data].flatMap((path) => ['-o', `leave=${path}`]);
    say(`Nothing was deployed: the new release would lack or reset this data of ${old}:`);
    for (const path of data) say(`  ${path}`);
    say(`To keep it, ${adviseSharing(push, data)}`);
    say(`Then push again. To go on without it, push again with: ${formatCommand(['git', 'push', ...options])}`);
    return true;
  }
  return false;
}

/** Points the link to the release, and deploys that. The verdict is what the cluster serves afterwards, because it may be restarted. */
async function switchTo({ site, deployWords, say }: Push, release: string): Promise<'serves' | 'rejected' | 'unknown'> {
  const before = await site.askStatus(release);
  site.point('current', release);
  if (before === null) {
    say(
      'No cluster can take this release now. It is installed, and is served from the next start on: restart the service.',
    );
    return 'serves';
  }
  if (site.limpet(site.current, ['deploy', ...deployWords]).status === 0) return 'serves';
  for (;;) {
    const status = await site.askStatus();
    if (status === null || status === 'unknown') return 'unknown';
    if (status.rollout !== null && isInUse(release)) await sleep(pollMs);
    else if (site.releaseOf(status) !== release) return 'rejected';
    else {
      say('The deploy was interrupted, but the cluster now serves the new release.');
      return 'serves';
    }
  }
}

/** Names what stays behind in `old`. The app may have written data there since the check. */
function reportLeft(push: Push, old: string, serving: string): void {
  const { repository, commit, left, say } = push;
  const { data, derived, unpushed } = findData(old, serving, commit, repository);
  const late = withoutLeft(data, left);
  if (late.length > 0)
    say(
      `warning: during the deploy, the app has written ${listed(late)} in ${old}. To keep that, ${adviseSharing(push, late)}`,
    );
  const others = [...data.filter((path) => !late.includes(path)), ...unpushed, ...derived];
  if (others.length > 0) say(`These files stay in ${old}, and are not carried over: ${listed(others)}`);
}

function prune({ say }: Push, release: string): void {
  const left = pruneRelease(release);
  if (left !== null)
    say(
      `The release ${basename(release)} is pruned. No push or build has made these files, so they stay in ${left.folder}: ${listed(left.files)}`,
    );
}

function pruneOld(push: Push): void {
  const { folder } = push.site;
  const linked = ['current', 'previous'].map((name) => realOf(join(folder, name)));
  const entries = readdirSync(join(folder, 'releases'), { withFileTypes: true }).filter((one) => one.isDirectory());
  const releases = entries.map(({ name }) => join(folder, 'releases', name));
  for (const old of releases.sort().slice(0, -releasesKept))
    if (!linked.includes(old) && !isInUse(old)) prune(push, old);
}
