import { setTimeout as sleep } from 'node:timers/promises';
import { runDirectoryAt, tryLock } from '@limpet/supervisor';
import type { LedgerFile } from './ledger-file.ts';
import { type NotifyCommand, pausesMs, runNotifyCommand } from './notify-command.ts';

/** Sends the messages of the outbox in their order. It leaves them to another process that is doing so already. */
export async function sendOutbox(
  file: LedgerFile,
  command: NotifyCommand,
  inherited: NodeJS.ProcessEnv,
): Promise<void> {
  // Whoever adds a message just before the lock is released relies on this process.
  while (file.read().outbox.length > 0) {
    const lock = await tryLock(runDirectoryAt(file.runDir), 'sender');
    if (lock === null) return;
    try {
      await sendFirst(file, command, inherited);
    } finally {
      await lock.release();
    }
  }
}

/** A message leaves the outbox only after its run, so a reboot does not lose it. The run counts from its start, so kills cannot repeat it for ever. */
async function sendFirst(file: LedgerFile, command: NotifyCommand, inherited: NodeJS.ProcessEnv): Promise<void> {
  const [message] = file.read().outbox;
  if (message === undefined) return;
  const pauseMs = pausesMs[message.attempts];
  if (pauseMs === undefined) return void (await file.update(({ outbox }) => outbox.shift()));
  await sleep(pauseMs);
  await file.update(({ outbox }) => outbox.splice(0, 1, { ...message, attempts: message.attempts + 1 }));
  const how = await runNotifyCommand(command, inherited, message);
  await file.update((ledger) => {
    ledger.failure = how === null ? undefined : { atMs: Date.now(), how };
    if (how === null) ledger.outbox.shift();
  });
}
