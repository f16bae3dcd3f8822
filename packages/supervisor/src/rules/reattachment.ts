import { compareViews, failureTime, type Member, unreachable, type View, type ViewNumber } from '@limpet/core';

/** How long a running process has to reconnect to a new supervisor. */
export const greetMs = failureTime(1_000);
/** How long the reattachment waits for a killed process to die before it continues anyway. */
export const proofMs = failureTime(1_000);

/** A process of the previous supervisor that /proc shows as alive. */
export interface OrphanProcess {
  readonly role: 'worker' | 'balancer' | 'holder';
  readonly name: string;
  readonly incarnation: number;
}

type ProcessRef = Pick<OrphanProcess, 'name' | 'incarnation'>;

export type ReattachmentEvent =
  /** The process has reconnected and proven that it knows the cluster's key. */
  | ({ readonly kind: 'greeted'; readonly view: View | null } & ProcessRef)
  /** The kernel has confirmed the death. */
  | ({ readonly kind: 'died' } & ProcessRef)
  | { readonly kind: 'tick' };

export type ReattachmentEffect =
  /** A process has a newer view than the disk. Save it, and send it to the processes that lack it. */
  | { readonly kind: 'learned'; readonly view: View }
  /** The process has not reconnected and is not a member. Send SIGKILL and report `died`. */
  | ({ readonly kind: 'kill' } & ProcessRef)
  /** The reattachment is complete. `dead`: members of `inherited` that have died; the first view of `term` omits them. */
  | {
      readonly kind: 'begin';
      readonly term: number;
      readonly inherited: View | null;
      readonly dead: readonly Member[];
    };

export interface ReattachmentOptions {
  /** The term that this supervisor has taken on disk. */
  readonly term: number;
  /** The newest view on disk, null when there is none that can be read. */
  readonly newest: View | null;
  /** All running processes. A member that is not listed counts as dead. */
  readonly processes: readonly OrphanProcess[];
}

/**
 * Decides how a new supervisor takes over a running cluster: which view is the newest, which processes are dead or silent, and when to
 * publish the first view. Does no I/O.
 *
 * A silent member stays a member, because its app may only be busy. The health machine decides about it later.
 */
export class ReattachmentMachine {
  readonly #term: number;
  readonly #startedAt: number;
  readonly #alive = new Map<string, OrphanProcess>();
  readonly #greeted = new Set<string>();
  readonly #killed = new Set<string>();
  #newest: View | null;
  #judgedAt: number | null = null;
  /** The reattachment is complete, and further events are ignored. */
  #begun = false;

  constructor({ term, newest, processes }: ReattachmentOptions, nowMs: number) {
    this.#term = term;
    this.#newest = newest;
    this.#startedAt = nowMs;
    for (const left of processes) this.#alive.set(nameOf(left), left);
  }

  step(event: ReattachmentEvent, nowMs: number): readonly ReattachmentEffect[] {
    if (this.#begun) return [];
    switch (event.kind) {
      case 'greeted':
        return [...this.#greet(event), ...this.#judge(nowMs)];
      case 'died':
        this.#alive.delete(nameOf(event));
        return this.#judge(nowMs);
      case 'tick':
        return this.#judge(nowMs);
      default:
        return unreachable(event);
    }
  }

  #greet(event: ReattachmentEvent & { readonly kind: 'greeted' }): readonly ReattachmentEffect[] {
    this.#greeted.add(nameOf(event));
    if (event.view === null || !isNewer(event.view, this.#newest)) return [];
    this.#newest = event.view;
    return [{ kind: 'learned', view: event.view }];
  }

  #judge(nowMs: number): readonly ReattachmentEffect[] {
    const silent = [...this.#alive.values()].filter((left) => !this.#greeted.has(nameOf(left)));
    const effects: ReattachmentEffect[] = [];
    if (this.#judgedAt === null) {
      if (silent.length > 0 && nowMs - this.#startedAt < greetMs) return [];
      this.#judgedAt = nowMs;
      for (const { name, incarnation } of this.#safeToKill(silent)) {
        this.#killed.add(nameOf({ name, incarnation }));
        effects.push({ kind: 'kill', name, incarnation });
      }
    }
    const dying = [...this.#killed].some((name) => this.#alive.has(name));
    if (dying && nowMs - this.#judgedAt < proofMs) return effects;
    this.#begun = true;
    const term = Math.max(this.#term, (this.#newest?.term ?? 0) + 1);
    return [...effects, { kind: 'begin', term, inherited: this.#newest, dead: this.#deadMembers() }];
  }

  #safeToKill(silent: readonly OrphanProcess[]): readonly OrphanProcess[] {
    // A process that holds the port is killed only if a responsive balancer holds it too.
    const hasBalancer = [...this.#alive.values()].some(
      (left) => left.role === 'balancer' && this.#greeted.has(nameOf(left)),
    );
    // The only worker may be migrating or saving the app's data.
    const hasOneWorker = [...this.#alive.values()].filter(({ role }) => role === 'worker').length === 1;
    return silent.filter((left) => {
      if (left.role !== 'worker') return hasBalancer;
      return !hasOneWorker && !this.#isMember(left);
    });
  }

  #isMember({ role, name, incarnation }: OrphanProcess): boolean {
    return role === 'worker' && this.#newest?.members[name]?.incarnation === incarnation;
  }

  #deadMembers(): readonly Member[] {
    const members = Object.values(this.#newest?.members ?? {});
    return members.filter(({ id, incarnation }) => !this.#alive.has(nameOf({ name: id, incarnation })));
  }
}

const nameOf = ({ name, incarnation }: ProcessRef): string => `${name}.${incarnation}`;
const isNewer = (view: ViewNumber, than: ViewNumber | null): boolean => than === null || compareViews(view, than) > 0;
