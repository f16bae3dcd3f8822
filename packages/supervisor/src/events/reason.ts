import type { DeathReport } from './events.ts';

/** Why a process is down, or what follows from that. */
export interface Reason {
  /** For the log, commands and holders of the admin token, who can read the app's output anyway. */
  readonly text: string;
  /** For all other readers. It omits the app's error text, which may contain session data. */
  readonly open: string;
}

/** Readers of a reason: `text` for those with the admin token, `open` for everybody. */
export type Audience = keyof Reason;

/** A reason without text from the app, which is safe for all readers. */
export const ownReason = (text: string): Reason => ({ text, open: text });

/** `TypeError: …`, `Error [ERR_X]: …`, `LIMPET_X: …` */
const namePattern = /^(?:Uncaught )?([\w$.]*(?:Error|Exception)(?: \[\w+\])?|LIMPET_\w+)(?=:|$)/;

/** Only the type of an app's error, because its message may contain secrets. */
export const kindOfError = (error: string): string => namePattern.exec(error)?.[1] ?? 'an error';

/** A reason from the error that ended the app at `node`. */
export const appReason = (node: string, error: string): Reason => ({
  text: error,
  open: `${kindOfError(error)}, see limpet logs ${node}`,
});

/** `its nodes end: TypeError: …` */
export const because = (what: string, why: Reason | null): Reason =>
  why === null ? ownReason(what) : { text: `${what}: ${why.text}`, open: `${what}: ${why.open}` };

/** The report without the app's error message. */
export const openReport = (report: DeathReport): DeathReport => ({
  ...report,
  error: report.error === null ? null : kindOfError(report.error),
});
