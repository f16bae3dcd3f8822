import { existsSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { bootId, startTimeOf } from '@limpet/system';
import { Changes, writeWhole } from '../machine/changes.ts';
import { problemOf, serviceError } from '../machine/machine.ts';
import { endSignals } from '../machine/push-lock.ts';
import { lockBackups } from '../machine/services-lock.ts';
import { listDamagedRecords, readServices, type Service, serviceNamed } from '../records/installed-services.ts';
import {
  type BackupOutcome,
  type BackupRecord,
  lastBackupFileOf,
  lastBackupsFolder,
  readBackupRecord,
  wasKilled,
} from '../records/last-backup.ts';
import { notifyOfBackup } from '../target/notify-owner.ts';
import { type BackupSettings, readBackupSettings } from './backup-settings.ts';
import { assertRestic, Restic } from './restic.ts';
import { listSnapshots, thinningArguments } from './snapshots.ts';
import { type BackupRun, removeWork, storeSite } from './store-site.ts';

/* `limpet backup`: stores each service, thins out the old snapshots, and tells the owners. */

type Say = BackupRun['say'];

/** Throws LIMPET_SERVICE if there are none. */
function requireBackupSettings(): BackupSettings {
  const settings = readBackupSettings();
  if (settings === null) throw serviceError('this server has no backups yet: run limpet backup setup <repository>');
  return settings;
}

/** Backs up one service, or all. Throws LIMPET_SERVICE unless each snapshot is complete. */
export async function backUp(only: string | undefined, say: Say): Promise<void> {
  const outcomes = new Map<Service, BackupOutcome>();
  try {
    using open = new DisposableStack();
    open.defer(lockBackups(say));
    const services = only === undefined ? readServices() : [serviceNamed(readServices(), only)];
    await storeAll(services, outcomes, say, open.use(abortAtSignals()).signal);
  } finally {
    await Promise.all([...outcomes].map(([service, outcome]) => notifyOfBackup(service, outcome)));
  }
  const problems = [
    ...[...outcomes].flatMap(([{ name }, outcome]) =>
      outcome === 'complete' ? [] : `the backup of ${name} ${outcome === 'failed' ? 'has failed' : 'is incomplete'}`,
    ),
    ...listDamagedRecords().map((file) => `${file} is damaged, so that service has no backup`),
  ];
  if (problems.length > 0) throw serviceError(`${problems.join(', and ')}. Earlier snapshots are not affected`);
}

function abortAtSignals(): Disposable & { readonly signal: AbortSignal } {
  const controller = new AbortController();
  const abort = (): void =>
    controller.abort(
      serviceError('the backup was interrupted. Earlier snapshots are not affected: run limpet backup again'),
    );
  for (const name of endSignals) process.on(name, abort);
  return {
    signal: controller.signal,
    [Symbol.dispose]: () => {
      for (const name of endSignals) process.off(name, abort);
    },
  };
}

async function storeAll(
  services: readonly Service[],
  outcomes: Map<Service, BackupOutcome>,
  say: Say,
  signal: AbortSignal,
): Promise<void> {
  // A server that has never had backups has no failure to record.
  if (!existsSync(lastBackupsFolder)) requireBackupSettings();
  const end = (service: Service, outcome: BackupOutcome, startMs: number): void => {
    outcomes.set(service, outcome);
    updateRecord(
      service.name,
      { outcome, endedAtMs: Date.now(), ...(outcome === 'complete' && { completeAtMs: startMs }) },
      say,
    );
  };
  if (recordKills(say).length > 0) say('warning: the last backup was killed before it had finished');
  const running = { pid: process.pid, startTime: startTimeOf(process.pid), boot: bootId() };
  for (const { name } of services) updateRecord(name, { running }, say);
  try {
    const settings = requireBackupSettings();
    assertRestic();
    const restic = new Restic(settings, say, { serverId: settings.serverId, signal });
    const run = { settings, restic, snapshots: await listSnapshots(restic), say, signal };
    if (services.length === 0) say('this server has no service to back up yet');
    for (const service of services) {
      const startMs = Date.now();
      end(service, await storeOne(service, run), startMs);
    }
    await thinOut(run);
  } catch (error) {
    for (const service of services.filter((one) => !outcomes.has(one)))
      if (signal.aborted) updateRecord(service.name, {}, say);
      else end(service, 'failed', 0);
    throw signal.aborted ? signal.reason : error;
  }
}

async function storeOne({ name }: Service, run: BackupRun): Promise<BackupOutcome> {
  const { say, signal } = run;
  const sayOfSite: Say = (line) => say(`${name}: ${line}`);
  try {
    const { added, problems } = await storeSite(name, { ...run, say: sayOfSite });
    for (const problem of problems) sayOfSite(`warning: ${problem}`);
    sayOfSite(
      `stored ${problems.length === 0 ? 'a complete' : 'an incomplete'} snapshot${added ? `, which has added ${added}` : ''}`,
    );
    return problems.length === 0 ? 'complete' : 'incomplete';
  } catch (error) {
    // Ctrl-C ends a program for which this process waits, before this process has seen the signal.
    await setImmediate();
    signal.throwIfAborted();
    for (const line of `the backup has failed: ${problemOf(error)}`.split('\n')) sayOfSite(line);
    return 'failed';
  }
}

/** Also after a failure, because it may make room. If it fails, the next backup makes up for it. */
async function thinOut({ settings, restic, say }: BackupRun): Promise<void> {
  const result = await restic.attemptWhenFree(thinningArguments(settings.serverId), null);
  if (result.code === 0) return;
  for (const line of `warning: no old snapshot was removed: ${problemOf(restic.errorOf(result))}`.split('\n'))
    say(line);
}

/** It ends the record's `running`, unless `changes` has a new one. A full disk must not keep the backup from going on. */
function updateRecord(name: string, changes: Partial<BackupRecord>, say: Say): void {
  const { running: _, ...before } = readBackupRecord(name);
  try {
    new Changes().makeFolder(lastBackupsFolder);
    writeWhole(lastBackupFileOf(name), `${JSON.stringify({ ...before, ...changes })}\n`);
  } catch (error) {
    say(`warning: the status of ${name} will not show this backup: ${problemOf(error)}`);
  }
}

/** Returns the services whose last backup was killed. */
function recordKills(say: Say): readonly Service[] {
  const killed = readServices().filter(({ name }) => wasKilled(readBackupRecord(name)));
  for (const { name } of killed) updateRecord(name, { outcome: 'failed', endedAtMs: Date.now() }, say);
  return killed;
}

/** systemd calls this after a nightly backup that was killed, and so could not tell the owners itself. */
export async function reportKilledBackup(say: Say): Promise<void> {
  const unlock = lockBackups(say);
  const killed = recordKills(say);
  removeWork();
  unlock();
  if (killed.length > 0) say('the backup was killed. Earlier snapshots are not affected: run limpet backup again');
  await Promise.all(killed.map((service) => notifyOfBackup(service, 'failed')));
}
