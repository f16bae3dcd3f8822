import { closeSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatAddress, LimpetError, type RequestId } from '@limpet/core';
import type { WorkerIdentity } from './identity.ts';

/** Written by a crashing worker. The running requests are the suspects ("Query of death" in docs/protocol.md). */
interface CrashReportFile {
  readonly running: readonly RequestId[];
  readonly code: number;
  /** First line of the error that ended it. */
  readonly error?: string;
}

/** Where the supervisor looks for it after the death. */
const crashReportPath = (run: WorkerIdentity): string =>
  join(run.sockets, `${formatAddress({ id: run.node, incarnation: run.incarnation })}.death`);

/** Keeps the line readable when an app throws a page of JSON. */
const errorCharactersMax = 500;

/**
 * Writes the crash report whenever the process exits by itself. It writes a file synchronously, because the event loop would not run again
 * to send a message. A kill from outside leaves no report, which is how the supervisor tells the two apart.
 */
export function writeCrashReportOnExit(
  run: WorkerIdentity,
  running: () => readonly RequestId[],
  isStopping: () => boolean,
): void {
  // Reserves a file descriptor for the report, since the app may crash because it has none left.
  const spare = openSync(process.execPath, 'r');
  let error: string | null = null;
  process.on('uncaughtExceptionMonitor', (cause: unknown) => {
    const name = cause instanceof LimpetError ? cause.code : cause instanceof Error ? cause.name : '';
    const text = cause instanceof Error ? `${name}: ${cause.message}` : String(cause);
    error = text.split('\n', 1)[0]?.slice(0, errorCharactersMax) ?? '';
  });
  process.on('exit', (code) => {
    if (isStopping()) return;
    const note: CrashReportFile = { running: running(), code, ...(error === null ? {} : { error }) };
    try {
      closeSync(spare);
      writeFileSync(crashReportPath(run), JSON.stringify(note), { mode: 0o600 });
    } catch {
      // If the folder is gone, so is the supervisor. The exit code still shows the crash.
    }
  });
}
