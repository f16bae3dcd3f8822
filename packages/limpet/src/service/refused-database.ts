import type { ClusterLog } from '../output/cluster-log.ts';

/** SQLite's own words, which all of its packages pass on. */
const refusalPattern = /SQLITE_(?:CANTOPEN|READONLY)|unable to open database file|attempt to write a readonly database/;

/** SQLite opens its files in native code, where a worker cannot see a refusal. So this adds the remedy when the app first prints one. */
export function withDatabaseRemedy(log: ClusterLog, service: string): ClusterLog {
  let isSaid = false;
  return {
    info: (message) => log.info(message),
    fail: (error) => log.fail(error),
    flush: () => log.flush(),
    event(event) {
      log.event(event);
      if (isSaid || event.kind !== 'output' || !refusalPattern.test(event.line)) return;
      isSaid = true;
      const message = `SQLite cannot write the app's database. If that is in the app's folder, run as root: limpet service install --name ${service} --writable <its file>`;
      log.event({ kind: 'warning', message });
    },
  };
}
