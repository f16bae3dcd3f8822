import { randomUUID } from 'node:crypto';
import type { Request } from 'express';
import type { Ledger } from '../bank/ledger.ts';
import {
  decideTransfer,
  emptyTransferHistory,
  parseCents,
  type TransferDecision,
  type TransferRequest,
} from '../bank/transfer.ts';
import { accountMax, payeeMax } from './pages.ts';
import { summaryOf } from './response-meta.ts';
import { defaultPreferences, type Preferences, sessionOf } from './state.ts';

/** A field of a form or a JSON body as text; `''` when it is missing or not text. */
export function field(req: Request, name: string): string {
  const body: unknown = req.body;
  const value = typeof body === 'object' && body !== null ? (body as Record<string, unknown>)[name] : undefined;
  return typeof value === 'string' || typeof value === 'number' ? String(value).trim() : '';
}

export const accountRule = `name of 1 to ${accountMax} characters is needed, with a visible one and no control character`;

/** The account name in the body, or null if it breaks `accountRule`. Joiners are part of many scripts and emojis. */
export function readAccount(req: Request): string | null {
  const account = field(req, 'account');
  const isReadable = /[^\p{Cf}\s]/u.test(account) && !/[\p{Cc}\p{Cs}]/u.test(account);
  return isReadable && account.length <= accountMax ? account : null;
}

const keyPattern = /^[\x21-\x7e]{1,64}$/;

/** The transfer asked for, or what is wrong with it. The key is in the `Idempotency-Key` header or in the field `key`. */
export function readTransfer(
  req: Request,
):
  | { readonly kind: 'request'; readonly request: TransferRequest }
  | { readonly kind: 'refused'; readonly status: 400; readonly why: string } {
  const key = req.get('idempotency-key') ?? field(req, 'key');
  const payee = field(req, 'payee');
  const cents = parseCents(field(req, 'amount'));
  const refused = (why: string) => ({ kind: 'refused', status: 400, why }) as const;
  if (!keyPattern.test(key)) return refused('an Idempotency-Key of 1 to 64 visible characters is needed');
  if (payee.length === 0 || payee.length > payeeMax) return refused(`a payee of 1 to ${payeeMax} characters is needed`);
  if (typeof cents === 'string') return refused(cents);
  return { kind: 'request', request: { key, payee, cents } };
}

/** Missing or invalid fields keep their value from `present`. */
export function readPreferences(req: Request, present: Preferences = defaultPreferences): Preferences {
  const [theme, amounts, rows] = [field(req, 'theme'), field(req, 'amounts'), field(req, 'rows')];
  return {
    theme: theme === 'auto' || theme === 'light' || theme === 'dark' ? theme : present.theme,
    amounts: amounts === 'point' || amounts === 'comma' ? amounts : present.amounts,
    rows: /^(5|10)$/.test(rows) ? Number(rows) : present.rows,
  };
}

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
