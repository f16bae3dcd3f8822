import type { ClusterLog } from './cluster-log.ts';

// The patterns are SQLite's own words, which all of its packages pass on.
const lockedPattern = /SQLITE_BUSY|database is locked/;
const refusalPattern = /SQLITE_(?:CANTOPEN|READONLY)|unable to open database file|attempt to write a readonly database/;

const lockedRemedy =
  'SQLite has found its database locked, as it does when several workers write at once. Set PRAGMA busy_timeout = 5000 and PRAGMA journal_mode = WAL, and begin each transaction that writes with BEGIN IMMEDIATE (docs/compatibility.md#sqlite)';

/** SQLite fails in native code, where a worker cannot see it. So this adds the remedy when the app first prints such an error. */
export function withDatabaseRemedies(log: ClusterLog, service: string | undefined): ClusterLog {
  const unsaid = new Map([[lockedPattern, lockedRemedy]]);
  if (service !== undefined)
    unsaid.set(
      refusalPattern,
      `SQLite cannot write the app's database. If that is in the app's folder, run as root: limpet service install --name ${service} --writable <its file>`,
    );
  return {
    ...log,
    event(event) {
      log.event(event);
      if (event.kind !== 'output') return;
      for (const [pattern, message] of unsaid)
        if (pattern.test(event.line) && unsaid.delete(pattern)) log.event({ kind: 'warning', message });
    },
  };
}
