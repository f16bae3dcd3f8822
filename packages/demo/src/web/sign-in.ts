import type { Request, Response } from 'express';
import type { Ledger } from '../bank/ledger.ts';
import { startTrail } from './node-trail.ts';
import { resetPageCount } from './page-count.ts';
import { summaryOf } from './response-meta.ts';
import { isSealed } from './sealed-views.ts';
import { sessionOf, startSession } from './state.ts';

/** Shared by the HTML form and the JSON API. A user who is signed in already, as in another tab, keeps the session. */
export async function signIn(req: Request, res: Response, account: string, ledger: Ledger): Promise<void> {
  resetPageCount(req, res);
  if (sessionOf(req).account === account) return;
  const session = await startSession(req);
  session.account = account;
  startTrail(req, res);
  // No page can add it to a sealed session.
  if (isSealed()) await summaryOf(session, account, ledger);
}
