import { basename } from 'node:path';
import { printable } from '@limpet/core';
import { statOf } from '../machine/changes.ts';
import { besideRelease, commitOf, listReleases } from '../releases/release-record.ts';
import { findUndeployed } from './pending-push.ts';
import type { GitRepository } from './repository.ts';

/* What `limpet releases` lists follows from the names of the folders and from git, so releases need no record for it. */

export interface KeptRelease {
  readonly release: string;
  /** What `limpet rollback --to` takes: the short commit, unless the release has none, or that stands for another release. */
  readonly id: string;
  /** In full, if git still has it. The first release of a service has none. */
  readonly commit: string | null;
  readonly subject: string | null;
  /** When it was pushed or installed, in milliseconds since the epoch. */
  readonly atMs: number;
  readonly isLive: boolean;
}

/** As in git. A shorter one could be meant as a number of steps. */
const prefixLengthMin = 4;
const subjectLengthMax = 72;

export function readCommit(repository: GitRepository, release: string): Pick<KeptRelease, 'commit' | 'subject'> {
  const short = commitOf(release);
  if (short === undefined) return { commit: null, subject: null };
  const line = repository.run('log', '-1', '--no-show-signature', '--format=%H %s', short, '--');
  const [commit = short, subject = null] = line?.split(/ (.*)/s) ?? [];
  return { commit, subject };
}

function timeOf(release: string): number {
  const time = basename(release).replace(/^(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)-.*/, '$1-$2-$3T$4:$5:$6Z');
  const pushedMs = commitOf(release) === undefined ? Number.NaN : Date.parse(time);
  return pushedMs || Math.floor((statOf(besideRelease('made', release)) ?? statOf(release))?.mtimeMs ?? 0);
}

/** The newest first. A commit that has several releases stands for the live one, or else for the newest. */
export function listKeptReleases(site: string, repository: GitRepository, live: string | null): readonly KeptRelease[] {
  const undeployed = findUndeployed(site);
  const releases = listReleases(site)
    .filter((release) => release !== undeployed || release === live)
    .map((release) => ({
      release,
      ...readCommit(repository, release),
      atMs: timeOf(release),
      isLive: release === live,
    }))
    .toReversed();
  return releases.map((one) => {
    const twins = releases.filter(({ commit }) => commit === one.commit);
    const isChosen = one === (twins.find(({ isLive }) => isLive) ?? twins[0]);
    return { ...one, id: (isChosen && commitOf(one.release)) || basename(one.release) };
  });
}

/** The release that `name` stands for, which is a folder's name or the start of a commit. Otherwise, why there is none. */
export function chooseRelease(kept: readonly KeptRelease[], name: string): KeptRelease | string {
  const named = kept.find(({ release }) => basename(release) === name);
  if (named !== undefined) return named;
  const [prefix, shown] = [name.toLowerCase(), JSON.stringify(formatSubject(name))];
  if (prefix.length < prefixLengthMin)
    return `${shown} is too short: give at least ${prefixLengthMin} characters of a commit`;
  const matches = kept.filter(({ id, release, commit }) => id === commitOf(release) && commit?.startsWith(prefix));
  if (matches.length > 1) return `${shown} is the start of several commits: ${matches.map(({ id }) => id).join(', ')}`;
  return matches[0] ?? `no kept release has the commit ${shown}. limpet releases lists them`;
}

/** Anybody who commits chooses that text. */
export function formatSubject(subject: string): string {
  const characters = [...printable(subject.slice(0, 16 * subjectLengthMax).replaceAll('\t', ' '))];
  return characters.length > subjectLengthMax
    ? `${characters.slice(0, subjectLengthMax - 1).join('')}…`
    : characters.join('');
}

/** Such as `commit 3f2a1bc (Add a cart)`. */
export function describeRelease(repository: GitRepository, release: string): string {
  const { commit, subject } = readCommit(repository, release);
  if (commit === null) return `the release ${basename(release)}`;
  return `commit ${commitOf(release)}${subject ? ` (${formatSubject(subject)})` : ''}`;
}
