import { setTimeout as sleep } from 'node:timers/promises';
import { type ExitCode, type Invocation, usageError } from '@limpet/cli-base/line/command';
import { printableLines } from '@limpet/cli-base/terminal/screen';
import { attempt, type BackupHealth, findCertificateProblem, findOutsideProblems, LimpetError } from '@limpet/core';
import { findAccount, readServices, readUnitVariables, rootsFilesVariable, userOf } from '@limpet/service';
import { askCluster, assertOwner, findExpiries, findRunDirectory, hasOtherSupervisor } from '@limpet/supervisor';
import { describeProblem } from './incidents.ts';
import { queueDue, recordIncident, resolveIncidents } from './ledger.ts';
import { LedgerFile } from './ledger-file.ts';
import { type NotifyCommand, readNotifyCommand, runNotifyCommand } from './notify-command.ts';
import { sendOutbox } from './send.ts';

/* What `limpet notify` does. */

const outputLengthMax = 64 * 1024;

/** The run directory chooses the command, so it must not be another user's. */
function readOwnCommand(runDir: string): NotifyCommand | null {
  assertOwner(findRunDirectory(runDir));
  return readNotifyCommand(runDir);
}

/** Those of the running supervisor, or else those with which systemd would start it. */
async function findVariables({ environment }: Invocation, runDir: string): Promise<NodeJS.ProcessEnv> {
  return await askCluster(runDir, 'variables', null).catch((error: unknown) => {
    const service = readServices().find((one) => one.runDir === runDir);
    const account = service && findAccount(userOf(service));
    if (!service || !account || !(error instanceof LimpetError)) throw error;
    return readUnitVariables(service, account, JSON.parse(environment[rootsFilesVariable] ?? '{}'));
  });
}

/** For the process that the supervisor starts, which has the supervisor's variables. */
export async function sendRecorded(runDir: string): Promise<ExitCode> {
  const command = readOwnCommand(runDir);
  if (command === null) return 1;
  await sendOutbox(new LedgerFile(runDir), command, process.env);
  return 0;
}

export async function sendTest(call: Invocation, runDir: string): Promise<ExitCode> {
  const command = readOwnCommand(runDir);
  const variables = await findVariables(call, runDir);
  if (command === null)
    throw usageError(
      "this site has no command for notifications: pass --notify '<command>' to limpet start or to limpet service install",
    );
  const message = {
    event: 'test',
    subject: 'this is a test',
    lines: ['Notifications reach you. Visitors are not affected.'],
  };
  let output = '';
  const how = await runNotifyCommand(command, variables, message, (text) => {
    output = (output + text).slice(-outputLengthMax);
  });
  // The last output may arrive just after the exit, and a process in the background may keep the pipes open.
  await sleep(50);
  if (output.trim() !== '') call.screen.out(printableLines(output.trimEnd()));
  call.screen.out(how === null ? 'the command has succeeded (exit 0)' : `the command has failed (${how})`);
  await new LedgerFile(runDir).update((ledger) => {
    ledger.failure = how === null ? undefined : { atMs: Date.now(), how };
  });
  return how === null ? 0 : 1;
}

/** It also checks the certificates of a site that has no supervisor to do that, as while it sleeps. */
export async function reportBackup(
  call: Invocation,
  runDir: string,
  outcome: BackupHealth['outcome'],
): Promise<ExitCode> {
  const command = readOwnCommand(runDir);
  if (command === null) return 0;
  const isSupervised = hasOtherSupervisor(findRunDirectory(runDir));
  const expiries = isSupervised ? null : attempt(() => findExpiries(command.tls), null);
  const file = new LedgerFile(runDir);
  const hasMessages = await file.update((ledger) => {
    const nowMs = Date.now();
    const problems = [
      ...findOutsideProblems({ backup: { outcome, isOverdue: false } }),
      ...findCertificateProblem(expiries ?? [], nowMs),
    ];
    for (const incident of problems.flatMap((one) => describeProblem(command, one) ?? []))
      recordIncident(ledger, incident, nowMs);
    resolveIncidents(ledger, ({ event }) =>
      event === 'certificate-expiring' ? expiries?.length === 0 : event.startsWith('backup-') && outcome === 'complete',
    );
    queueDue(ledger, nowMs);
    return ledger.outbox.length > 0;
  });
  // A process in the background would end with the backup's unit.
  if (hasMessages) await sendOutbox(file, command, await findVariables(call, runDir));
  return 0;
}
