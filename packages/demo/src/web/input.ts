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

const nameRule = (lengthMax: number): string =>
  `of 1 to ${lengthMax} characters is needed, with a visible one and no control character`;

export const accountRule = `name ${nameRule(accountMax)}`;

/** U+2800 is the blank of Braille. */
const visible = /[^\p{Cf}\p{Default_Ignorable_Code_Point}\s\u2800]/u;
/** The ranges change the direction of the text after them. Joiners are allowed, because they are part of many scripts and emojis. */
const control = /[\p{Cc}\p{Cs}\u202a-\u202e\u2066-\u2069]/u;

/** The name in this field of the body, or null if it breaks `nameRule`. */
function readName(req: Request, name: string, lengthMax: number): string | null {
  const text = field(req, name);
  return visible.test(text) && !control.test(text) && text.length <= lengthMax ? text : null;
}

export const readAccount = (req: Request): string | null => readName(req, 'account', accountMax);

const keyPattern = /^[\x21-\x7e]{1,64}$/;

/** The transfer asked for, or what is wrong with it. The key is in the `Idempotency-Key` header or in the field `key`. */
export function readTransfer(
  req: Request,
):
  | { readonly kind: 'request'; readonly request: TransferRequest }
  | { readonly kind: 'refused'; readonly status: 400; readonly why: string } {
  const key = req.get('idempotency-key') ?? field(req, 'key');
  const payee = readName(req, 'payee', payeeMax);
  const cents = parseCents(field(req, 'amount'), sessionOf(req).preferences?.amounts);
  const refused = (why: string) => ({ kind: 'refused', status: 400, why }) as const;
  if (!keyPattern.test(key)) return refused('an Idempotency-Key of 1 to 64 visible characters is needed');
  if (payee === null) return refused(`a payee ${nameRule(payeeMax)}`);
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
