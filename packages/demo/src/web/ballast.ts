import type { Request } from 'express';
import { controlsOf, sessionOf } from './state.ts';

/** The fourth step passes the default of `--session-bytes`. */
export const ballastStepBytes = 256 * 1024;

/** Makes the session larger. Resolves with false if Limpet refuses that, because it would pass the limit. */
export async function addBallast(req: Request): Promise<boolean> {
  const session = sessionOf(req);
  try {
    session.ballast = (session.ballast ?? '') + 'x'.repeat(ballastStepBytes);
    await controlsOf(req).save();
    return true;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'LIMPET_SESSION_TOO_LARGE')) throw error;
    controlsOf(req).rollback();
    return false;
  }
}
