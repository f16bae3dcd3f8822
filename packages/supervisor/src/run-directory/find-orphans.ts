import { attempt } from '@limpet/core';
import { allPids, isDead, readProcStat, readProcVariable } from '@limpet/system';
import { isRole, type PreviousProcessTable, type ProcessEntry, readTable } from './process-table.ts';
import { isCopy, type RunDirectory, readClusterFile, usualSocketsFolders } from './run-directory.ts';

/** The environment variable that holds the identity of each process of a cluster. */
export const runVariableName = 'LIMPET_RUN';

/** The processes that an earlier supervisor has left running. */
export interface OrphanedCluster extends PreviousProcessTable {
  /** The folder of their sockets, null when nothing is left. */
  readonly sockets: string | null;
  /** Their log folder, and the release that started them, as their environment says. */
  readonly sessionLog: string | null;
  readonly release: unknown;
}

/**
 * Finds the processes of an earlier supervisor in its process table, and by their environment in /proc. The scan finds those that were
 * started just before it died, and all of them if the table is lost.
 */
export function findOrphans(run: RunDirectory): OrphanedCluster {
  const table = { ...readTable(run.processes), ...(isCopy(run) && { living: [] }) };
  const folder = readClusterFile(run)?.sockets;
  const folders = folder === undefined ? usualSocketsFolders(run) : [folder];
  const known = new Set(table.living.map(({ pid }) => pid));
  const found = scanProcesses(folders).filter(({ pid }) => !known.has(pid));
  const starts = new Map(table.starts);
  for (const { name, incarnation } of found) starts.set(name, Math.max(starts.get(name) ?? 0, incarnation));
  const living = [...table.living, ...found];
  const [reported] = living.flatMap(({ pid }) => identityOf(pid) ?? []);
  return {
    living,
    starts,
    // Without a living process a new cluster begins, and its nodes have no restarts.
    retired: living.length === 0 ? starts : new Map(table.retired),
    sockets: folder ?? reported?.sockets ?? null,
    sessionLog: reported?.sessionLog ?? null,
    release: reported?.release,
  };
}

/** The log folders of all clusters that have a living process. */
export const sessionLogsInUse = (): ReadonlySet<string> =>
  new Set(allPids().flatMap((pid) => identityOf(pid)?.sessionLog ?? []));

/** Every living process that was started with one of these sockets folders. */
function scanProcesses(sockets: readonly string[]): readonly ProcessEntry[] {
  const found: ProcessEntry[] = [];
  for (const pid of allPids()) {
    const reported = identityOf(pid);
    if (reported === null || !sockets.includes(reported.sockets)) continue;
    const stat = readProcStat(pid);
    if (stat !== null && !isDead(stat)) found.push({ ...reported.entry, pid, startTime: stat.startTime });
  }
  return found;
}

interface RunVariable extends Pick<OrphanedCluster, 'sessionLog' | 'release'> {
  readonly sockets: string;
  readonly entry: Pick<ProcessEntry, 'name' | 'role' | 'incarnation'>;
}

/** Reads the process's `LIMPET_RUN`; null if it has none or belongs to another user. */
export function identityOf(pid: number): RunVariable | null {
  const variable = readProcVariable(pid, runVariableName);
  if (variable === undefined) return null;
  const reported: unknown = attempt(() => JSON.parse(variable), null);
  const { role, name, incarnation, sockets, sessionLog: log, release } = Object(reported) as Record<string, unknown>;
  if (!isRole(role) || typeof name !== 'string' || typeof incarnation !== 'number') return null;
  const sessionLog = typeof log === 'string' ? log : null;
  return typeof sockets === 'string' ? { sockets, sessionLog, release, entry: { name, role, incarnation } } : null;
}
