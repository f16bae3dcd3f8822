import { nodeIndexOf, type ViewNumber } from '@limpet/core';
import { readJson } from '../base/files.ts';
import { findOrphans } from '../run-directory/find-orphans.ts';
import { findOrphanedJobs } from '../run-directory/job-file.ts';
import { readClusterFile, runDirectoryAt } from '../run-directory/run-directory.ts';
import { ViewHistory } from '../run-directory/view-history.ts';

/** A cluster whose supervisor is gone, as far as its run directory and /proc tell. */
export interface UnsupervisedStatus {
  /** The newest view on disk. */
  readonly view: ViewNumber | null;
  readonly url: string | null;
  readonly supervisor: null;
  readonly balancers: readonly { readonly id: string; readonly pid: number; readonly incarnation: number }[];
  /** Members of that view, and workers that are not members. */
  readonly nodes: readonly {
    readonly id: string;
    readonly pid: number | null;
    readonly incarnation: number;
    readonly health: 'alive' | 'starting' | 'dead';
  }[];
  /** Absent if none runs. */
  readonly jobs?: readonly { readonly id: string; readonly pid: number }[];
}

/** What still runs in `runDir` without a supervisor. */
export function describeUnsupervised(runDir: string): UnsupervisedStatus {
  const run = runDirectoryAt(runDir);
  const { living } = findOrphans(run);
  // Without an app there are no views; one on disk is of a cluster that ran here before.
  const view = runsNoApp(readJson(run.options)) ? null : new ViewHistory(run.views).newest;
  const members = Object.values(view?.members ?? {}).map(({ id, incarnation }) => {
    const found = living.find((entry) => entry.name === id && entry.incarnation === incarnation);
    return {
      id: String(id),
      pid: found?.pid ?? null,
      incarnation,
      health: found ? ('alive' as const) : ('dead' as const),
    };
  });
  const others = living
    .filter(({ role, pid }) => role === 'worker' && !members.some((member) => member.pid === pid))
    .map(({ name: id, pid, incarnation }) => ({ id, pid, incarnation, health: 'starting' as const }));
  const jobs = findOrphanedJobs(run).map(({ name: id, pid }) => ({ id, pid }));
  return {
    view: view && { term: view.term, number: view.number },
    url: readClusterFile(run)?.url ?? null,
    supervisor: null,
    balancers: living
      .filter(({ role }) => role === 'balancer')
      .map(({ name: id, pid, incarnation }) => ({ id, pid, incarnation })),
    nodes: [...members, ...others].sort((a, b) => nodeIndexOf(a.id) - nodeIndexOf(b.id)),
    ...(jobs.length > 0 && { jobs }),
  };
}

/** As `recordOptions` has written them down. */
const runsNoApp = (recorded: unknown): boolean =>
  typeof recorded === 'object' && recorded !== null && !Object.hasOwn(recorded, 'app');
