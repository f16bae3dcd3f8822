import type { DeathReport } from './events.ts';

/** Why a process is down, or what follows from that. */
export interface Reason {
  /** For the log, for commands, and for those who have shown the token: they can read the output of the app, too. */
  readonly text: string;
  /** For everybody else: no words of the app, which may hold what a session or the output holds. */
  readonly open: string;
}

/** Readers of a reason: `text` for those with the admin token, `open` for everybody. */
export type Audience = keyof Reason;

/** Of the supervisor's own words. */
export const ownReason = (text: string): Reason => ({ text, open: text });

/** `TypeError: …`, `Error [ERR_X]: …`, `LIMPET_X: …` */
const namePattern = /^(?:Uncaught )?([\w$.]*(?:Error|Exception)(?: \[\w+\])?|LIMPET_\w+)(?=:|$)/;

/** The kind of an error that an app has made: its message may say anything. */
export const kindOfError = (error: string): string => namePattern.exec(error)?.[1] ?? 'an error';

/** Of the error with which the app at `node` has ended. */
export const appReason = (node: string, error: string): Reason => ({
  text: error,
  open: `${kindOfError(error)}, see limpet logs ${node}`,
});

/** `its nodes end: TypeError: …` */
export const because = (what: string, why: Reason | null): Reason =>
  why === null ? ownReason(what) : { text: `${what}: ${why.text}`, open: `${what}: ${why.open}` };

/** What a death did, for everybody. */
export const openReport = (report: DeathReport): DeathReport => ({
  ...report,
  error: report.error === null ? null : kindOfError(report.error),
});
