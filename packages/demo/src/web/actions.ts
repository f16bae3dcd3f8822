import { randomUUID } from 'node:crypto';
import type { Request } from 'express';
import type { Ledger } from '../bank/ledger.ts';
import { decideTransfer, emptyTransferHistory, type TransferDecision } from '../bank/transfer.ts';
import { readTransfer } from './input.ts';
import { summaryOf } from './response-meta.ts';
import { sessionOf } from './state.ts';

/** Shared by the HTML form and the JSON API. */
export async function transfer(
  req: Request,
  account: string,
  ledger: Ledger,
): Promise<TransferDecision | { readonly kind: 'refused'; readonly status: 400; readonly why: string }> {
  const read = readTransfer(req);
  if (read.kind === 'refused') return read;
  const session = sessionOf(req);
  const { summary } = await summaryOf(session, account, ledger);
  // From here to the assignment nothing is awaited: two transfers of one session cannot both spend the same money.
  const decision = decideTransfer(session.purse ?? emptyTransferHistory, summary.balanceCents, read.request, {
    id: randomUUID(),
    at: Date.now(),
  });
  if (decision.kind === 'made') session.purse = decision.purse;
  return decision;
}
