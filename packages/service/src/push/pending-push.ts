import { mkdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { messageOf } from '@limpet/core';
import { readPresent, realOf, statOf, writeWhole } from '../machine/changes.ts';
import { findNamedPaths } from '../permissions/own-files.ts';
import {
  commitOf,
  forgetRelease,
  isInUse,
  listReleases,
  pendingFolderOf,
  pruneRelease,
  readRecord,
} from '../releases/release-record.ts';
import { Cutover } from './cutover.ts';
import { DataCheck, formatNames, type ReleaseChange } from './data-check.ts';
import { groupFiles } from './find-data.ts';
import { hasMigrated, staysMigrated } from './migration.ts';
import { SharedLinks, withdrawAdded } from './shared-links.ts';
import type { ClusterStatus } from './site.ts';

/*
 * A push has succeeded when `current` points to its release. What is left to do then, or to take back otherwise, follows from
 * `pending/push.json`, and can be repeated. So if a push is killed, the next one ends it in the way that it would have ended itself.
 */

/** The content of `pending/push.json`. */
interface PushRecord extends Pick<ReleaseChange, 'app' | 'left'> {
  readonly commit: string;
  readonly release: string;
  /** The release that had the users when the push began. */
  readonly replaced: string | null;
  /** The paths of the cutover. They are recorded when the deploy begins. */
  readonly passed?: readonly string[];
}

type PushPlace = Pick<ReleaseChange, 'site' | 'repository' | 'say'>;

const releasesKept = 10;

const recordFileIn = (site: string): string => join(pendingFolderOf(site), 'push.json');
const recordFileOf = ({ site }: PushPlace): string => recordFileIn(site.folder);

/** The release of a push that is under way or was killed, unless that has succeeded. It may be half built. */
export function findUndeployed(site: string): string | null {
  const { release = null } = JSON.parse(readPresent(recordFileIn(site)) ?? '{}');
  return release === realOf(join(site, 'current')) ? null : release;
}

export class PendingPush {
  readonly release: string;
  readonly check: DataCheck;
  readonly #place: PushPlace;
  readonly #cutover: Cutover;
  #record: PushRecord;

  constructor(place: PushPlace, record: PushRecord) {
    const { release, replaced, passed } = record;
    [this.#place, this.#record, this.release] = [place, record, release];
    this.check = new DataCheck({ ...place, ...record }, release, replaced);
    this.#cutover = new Cutover(release, replaced, passed);
  }

  /** The push that was killed, if there is one. Call with the lock of pushes. */
  static find(place: PushPlace): PendingPush | null {
    const text = readPresent(recordFileOf(place));
    return text === null ? null : new PendingPush(place, JSON.parse(text));
  }

  get commit(): string {
    return this.#record.commit;
  }

  get isCommitted(): boolean {
    return realOf(this.#place.site.current) === this.release;
  }

  /** Whether the cluster may have been asked to deploy the release. */
  get hasReachedDeploy(): boolean {
    return this.#record.passed !== undefined;
  }

  /** Call before any other change. */
  begin(): void {
    this.#forget();
    mkdirSync(pendingFolderOf(this.#place.site.folder));
    writeWhole(recordFileOf(this.#place), JSON.stringify(this.#record));
  }

  beginDeploy(): void {
    this.#record = { ...this.#record, passed: [...this.#cutover.paths] };
    writeWhole(recordFileOf(this.#place), JSON.stringify(this.#record));
  }

  /** `tracked`: the files that the push has brought. */
  openLinks(tracked: readonly string[]): SharedLinks {
    const { site, repository } = this.#place;
    const named = site.service === undefined ? null : findNamedPaths(site.service);
    return new SharedLinks(this.release, tracked, repository, named, this.#cutover);
  }

  /** For a push that has succeeded, so it throws nothing. `isServing`: the cluster runs the release. */
  finish(isServing: boolean, links?: SharedLinks): void {
    const { site, repository } = this.#place;
    const { commit, replaced } = this.#record;
    // A cluster that could not take the release goes on writing in the old one.
    const isOldServing = (): boolean => !isServing && listReleases(site.folder).some(isInUse);
    // If git has failed after a deploy, the same commit comes again. A rollback must still lead to the commit before it.
    const isRepeated = commitOf(replaced ?? '') === commitOf(this.release) && statOf(join(site.folder, 'previous'));
    this.#try(
      'the symlink previous could not be moved',
      () => replaced && !isRepeated && site.point('previous', replaced),
    );
    const isShared = this.#try('the shared files could not be updated', () => {
      if (!isOldServing()) this.#cutover.complete();
      (links ?? this.openLinks(repository.listFiles(commit))).commit();
    });
    this.#try('the old releases could not be searched for data', () => {
      const withData = this.check.reportDeployed();
      if (isShared && !isOldServing()) this.#pruneOld(withData);
    });
    this.#try(`${pendingFolderOf(site.folder)} could not be deleted`, () => this.#forget());
  }

  /** Takes back a push that has not succeeded. Its release stays if the app has written data there, or still runs there. */
  discard(): void {
    const { site, say } = this.#place;
    const { release } = this;
    if (hasMigrated(release)) say(staysMigrated);
    withdrawAdded(site.folder);
    if (statOf(release) === undefined || readRecord('made', release) === null) {
      // The build of a killed push may still be writing.
      rmSync(release, { recursive: true, force: true, maxRetries: 5 });
      forgetRelease(release);
    } else if (!this.hasReachedDeploy) this.#prune(release);
    else if (!this.check.reportWithdrawn(this.#record.replaced ?? site.current) && !isInUse(release))
      this.#prune(release);
    this.#forget();
  }

  /** The record goes first, because a part of the other files would be taken for all of them. */
  #forget(): void {
    rmSync(recordFileOf(this.#place), { force: true });
    rmSync(pendingFolderOf(this.#place.site.folder), { recursive: true, force: true });
  }

  #try(failure: string, step: () => unknown): boolean {
    try {
      step();
      return true;
    } catch (error) {
      this.#place.say(`warning: ${failure}: ${messageOf(error)}`);
      return false;
    }
  }

  #prune(release: string): void {
    const left = pruneRelease(release);
    if (left !== null)
      this.#place.say(
        `The release ${basename(release)} is pruned. No push or build has created these files, so they stay in ${left.folder}: ${formatNames(groupFiles(left.folder, left.files, []).names)}`,
      );
  }

  #pruneOld(withData: readonly string[]): void {
    const { folder } = this.#place.site;
    const kept = [...withData, ...['current', 'previous'].map((name) => realOf(join(folder, name)))];
    for (const old of listReleases(folder).slice(0, -releasesKept))
      if (!kept.includes(old) && !isInUse(old))
        this.#try(`the release ${basename(old)} could not be pruned`, () => this.#prune(old));
  }
}

/** Finishes a push that was killed after it had succeeded, and returns its commit. Call when no deploy is under way. */
export function finishEarlierPush(place: PushPlace, status: ClusterStatus): string | null {
  const { site, say } = place;
  const earlier = PendingPush.find(place);
  if (!earlier?.isCommitted) return null;
  say(`Finishing an interrupted push, which has already deployed ${basename(earlier.release)}.`);
  const isServing = site.releaseOf(status) === earlier.release;
  if (isServing && site.hasOnlyFiles) site.reloadFiles();
  earlier.finish(isServing);
  return earlier.commit;
}
