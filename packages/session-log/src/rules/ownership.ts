import {
  type Commit,
  compareViews,
  formatAddress,
  type Member,
  noMark,
  primaryOf,
  type Rank,
  type SessionId,
  sameMark,
  type VersionStamp,
  type View,
  type ViewNumber,
  type WorkingRecord,
} from '@limpet/core';

/**
 * Whether this member may serve a session. `no`: another member is its primary. `wait`: this member is the primary, but a former primary
 * may have written a record that it has not read yet.
 */
export type Permission = 'yes' | 'wait' | 'no';

/** The views that a member has published with its log. */
export interface PublishedViews {
  readonly released: ViewNumber;
  readonly takenOver: ViewNumber;
}

export interface OwnershipOptions {
  readonly self: Pick<Member, 'id' | 'incarnation'>;
  readonly rank: Rank;
}

/**
 * Decides which sessions one member may serve. It has no clock and no files: the caller reports what it has read in the logs.
 *
 * Invariant: while `may` says yes, this member has read every record of the session, and no other member can add one.
 */
export class Ownership {
  readonly address: string;
  readonly #rank: Rank;
  readonly #published = new Map<string, PublishedViews>();
  #view: View | null = null;
  #members: ReadonlySet<string> = new Set();
  /** Earlier views in which another member may have committed something that is not read here yet, oldest first. */
  #unreleased: readonly View[] = [];
  /**
   * The first view seen here, until all its members have released the views before it, which are unknown here. A member restores the
   * deleted logs of dead workers before it releases a view. So a death meanwhile makes the view without that worker the first.
   */
  #first: View | null = null;
  /** Former members, and whether their logs have been read to the end since they ended. */
  readonly #ended = new Map<string, boolean>();

  constructor({ self, rank }: OwnershipOptions) {
    this.address = formatAddress(self);
    this.#rank = rank;
  }

  get view(): View | null {
    return this.#view;
  }

  /** Whether this process is a member of the current view. */
  get isMember(): boolean {
    return this.#members.has(this.address);
  }

  hasMember(address: string): boolean {
    return this.#members.has(address);
  }

  /** Whether `may` says yes for every session whose primary is this member. */
  get isClear(): boolean {
    return this.#view !== null && this.#first === null && this.#unreleased.length === 0;
  }

  /** Whether every member is known to have entered the current view. */
  get isSharedView(): boolean {
    const view = this.#view;
    return view !== null && [...this.#members].every((address) => this.#compare(address, view) >= 0);
  }

  /** False for a view that is not newer. No view may be skipped. A member then publishes the view as released. */
  enter(view: View): boolean {
    const before = this.#view;
    if (before !== null && compareViews(view, before) <= 0) return false;
    const members = new Set(addressesOf(view));
    const ended = [...this.#members].filter((address) => !members.has(address));
    if (before === null || (this.#first !== null && ended.length > 0)) this.#first = view;
    if (before !== null) this.#unreleased = [...this.#unreleased, before];
    for (const address of ended) this.#ended.set(address, false);
    this.#members = members;
    this.#view = view;
    return true;
  }

  /**
   * Reports a pass over the logs. `published`: of the logs that were read to their ends after their state. `isAtEnd`: all logs were listed
   * and read to their ends.
   */
  read(published: ReadonlyMap<string, PublishedViews>, isAtEnd: boolean): void {
    for (const [address, views] of published) this.#published.set(address, views);
    if (isAtEnd) for (const address of this.#ended.keys()) this.#ended.set(address, true);
    const first = this.#first;
    if (first !== null && isAtEnd && addressesOf(first).every((one) => this.#compare(one, first) >= 0)) {
      this.#first = null;
    }
    this.#unreleased = this.#unreleased.filter((view) => addressesOf(view).some((one) => !this.#hasLeft(one, view)));
  }

  /** A session waits only for its own former primaries, so a failover waits for no process and a stopped member delays only its users. */
  may(id: SessionId): Permission {
    if (this.#view === null) return 'wait';
    if (this.primaryOf(id) !== this.address) return 'no';
    if (this.#first !== null) return 'wait';
    for (const view of this.#unreleased) {
      const primary = this.primaryOf(id, view);
      if (primary !== null && !this.#hasLeft(primary, view)) return 'wait';
    }
    return 'yes';
  }

  /** The address of the session's primary; null when the ring is empty. */
  primaryOf(id: SessionId, view = this.#view): string | null {
    const node = view === null ? null : primaryOf(this.#rank, view, id);
    const member = node === null ? undefined : view?.members[node];
    return member === undefined ? null : formatAddress(member);
  }

  /** Whether the writer of this log was a member and has ended. One that has released a newer view has just joined. */
  hasEnded(address: string): boolean {
    if (this.#view === null || this.#members.has(address)) return false;
    const released = this.#published.get(address)?.released;
    // A worker may be killed before it publishes anything. A newer incarnation of its node proves that it has ended.
    const [node = '', incarnation] = address.split('.');
    if ((this.#view.members[node]?.incarnation ?? 0) > Number(incarnation)) return true;
    return this.#ended.has(address) || (released !== undefined && compareViews(released, this.#view) < 0);
  }

  /**
   * Whether every other member has its sessions of the current view in its own log. It has to be this very view: a later one may have
   * given a session to a member that has not taken it over.
   */
  get haveOthersTakenOver(): boolean {
    const view = this.#view;
    if (view === null || view.ring.length === 0) return false;
    return [...this.#members].every((address) => {
      const takenOver = this.#published.get(address)?.takenOver;
      return address === this.address || (takenOver !== undefined && compareViews(takenOver, view) === 0);
    });
  }

  /** Forgets the former members whose logs are not among these. */
  keepOnly(logs: readonly string[]): void {
    if (!this.isClear) return;
    for (const known of [this.#ended, this.#published]) {
      for (const address of known.keys()) if (!logs.includes(address)) known.delete(address);
    }
  }

  /** Whether everything that this member has committed in the view is read here, and it commits no more in it. */
  #hasLeft(address: string, view: View): boolean {
    return this.#compare(address, view) > 0;
  }

  /** Compares the view up to which the member's log is read with `view`. */
  #compare(address: string, view: View): number {
    if (address === this.address || this.#ended.get(address) === true) return 1;
    const released = this.#published.get(address)?.released;
    return released === undefined ? -1 : compareViews(released, view);
  }
}

const addressesOf = ({ members }: View): readonly string[] => Object.values(members).map(formatAddress);

// ——— Changes that a former primary forwards ———

/** Identifies a commit, even among the attempts of one request. */
export type CommitName = Pick<Commit, 'request' | 'ordinal' | 'at'>;

/** Whether this very commit is the latest of its request in the session. */
export function hasCommit({ log }: WorkingRecord, { request, ordinal, at }: CommitName): boolean {
  const entry = log.get(request);
  return entry?.commits === ordinal && entry.at === at;
}

/** A run of consecutive versions that one former primary has forwarded. */
export interface ForwardedVersions {
  /** The address of that member. */
  readonly by: string;
  /** The version that this member had when the session moved. */
  readonly base: VersionStamp;
  readonly last: VersionStamp;
}

/** The base of a change that goes on from no version, and so can only be merged. */
export const noBase: VersionStamp = { ...noMark, by: 'none' };

/**
 * Whether a change that the member `from` made on version `base` can still be applied. It can if `base` is current, or if all later
 * versions came from the same member, whose requests see each other's changes. A change replaces whole attributes, so it would overwrite
 * any other commit in between.
 */
export const goesOnFrom = (
  mark: VersionStamp,
  taken: ForwardedVersions | null,
  from: string,
  base: VersionStamp,
): boolean =>
  sameMark(base, mark) ||
  (isOf(taken, from, mark) && (sameMark(base, taken.base) || base.version > taken.base.version));

/** Extends or restarts the run, after a change by `from` on `base` has advanced the session from `mark` to `made`. */
export const extendForwarded = (
  mark: VersionStamp,
  taken: ForwardedVersions | null,
  from: string,
  base: VersionStamp,
  made: VersionStamp,
): ForwardedVersions => (isOf(taken, from, mark) ? { ...taken, last: made } : { by: from, base, last: made });

const isOf = (taken: ForwardedVersions | null, from: string, mark: VersionStamp): taken is ForwardedVersions =>
  taken?.by === from && sameMark(taken.last, mark);
