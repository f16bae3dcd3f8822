import type { Request } from 'express';
import { controlsOf, sessionOf } from './state.ts';

/** The fourth step passes the default of `--session-bytes`. */
export const ballastStepBytes = 256 * 1024;

/** Makes the session larger. Resolves with Limpet's refusal if it would pass the limit, and otherwise with null. */
export async function addBallast(req: Request): Promise<string | null> {
  const session = sessionOf(req);
  try {
    session.ballast = (session.ballast ?? '') + 'x'.repeat(ballastStepBytes);
    await controlsOf(req).save();
    return null;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'LIMPET_SESSION_TOO_LARGE')) throw error;
    controlsOf(req).rollback();
    return error.message;
  }
}
