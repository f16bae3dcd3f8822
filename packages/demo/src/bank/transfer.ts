/** How amounts are written; one of the preferences. */
export type AmountStyle = 'point' | 'comma';

/** `-1,234.50`, or `-1.234,50` with a comma. Amounts are whole cents everywhere else. */
export function formatCents(cents: number, style: AmountStyle = 'point'): string {
  const [group, decimal] = style === 'point' ? [',', '.'] : ['.', ','];
  const digits = String(Math.abs(cents)).padStart(3, '0');
  const whole = digits.slice(0, -2).replace(/\B(?=(\d{3})+$)/g, group);
  return `${cents < 0 ? '-' : ''}${whole}${decimal}${digits.slice(-2)}`;
}

const centsMax = 100_000_000;

/** Reads `12`, `12.5`, `12,50`, and what `formatCents` prints in either style. Returns the cents, or why the amount is refused, in `style`. */
export function parseCents(typed: string, style: AmountStyle = 'point'): number | string {
  const text = typed.trim();
  if (/^[1-9]\d{0,2}[.,]\d{3}$/.test(text))
    return `${text} could have thousands or decimals, so write ${text.replace(/[.,]/, '')} or use two decimals`;
  const match =
    /^(\d+|[1-9]\d{0,2}(?:,\d{3})+)(?:\.(\d{1,2}))?$/.exec(text) ??
    /^(\d+|[1-9]\d{0,2}(?:\.\d{3})+)(?:,(\d{1,2}))?$/.exec(text);
  if (match === null) return `an amount like ${formatCents(1_250, style)} is needed, with two decimals at most`;
  const [, whole = '', decimals = ''] = match;
  const cents = Number(whole.replace(/[.,]/g, '') + decimals.padEnd(2, '0'));
  return cents > 0 && cents <= centsMax
    ? cents
    : `an amount from ${formatCents(1, style)} to ${formatCents(centsMax, style)} is needed`;
}

/** One transfer made in this session. */
export interface Transfer {
  readonly id: string;
  /** The request's Idempotency-Key, which prevents a second execution. */
  readonly key: string;
  readonly payee: string;
  readonly cents: number;
  /** Milliseconds since the epoch. */
  readonly at: number;
}

/** What has been transferred since signing in. */
export interface TransferHistory {
  readonly sentCents: number;
  /** How many older transfers the list has dropped. */
  readonly dropped?: number;
  /** Newest first, at most `transfersMax`; a key is remembered as long as its transfer. */
  readonly transfers: readonly Transfer[];
}

export const emptyTransferHistory: TransferHistory = { sentCents: 0, transfers: [] };
/** So many fit into a sealed cookie beside the summary, even with the longest keys and payees. */
export const transfersMax = 5;

export interface TransferRequest {
  readonly key: string;
  readonly payee: string;
  readonly cents: number;
}

export type TransferDecision =
  | { readonly kind: 'made'; readonly purse: TransferHistory; readonly transfer: Transfer }
  | { readonly kind: 'repeated'; readonly transfer: Transfer }
  | { readonly kind: 'refused'; readonly status: 409 | 422; readonly why: string };

/** This is synchronous so that no other request can interleave. `made` has the id and time for a successful transfer. */
export function decideTransfer(
  purse: TransferHistory,
  openingCents: number,
  request: TransferRequest,
  made: { readonly id: string; readonly at: number },
): TransferDecision {
  const earlier = purse.transfers.find((transfer) => transfer.key === request.key);
  if (earlier && (earlier.payee !== request.payee || earlier.cents !== request.cents))
    return { kind: 'refused', status: 422, why: 'this Idempotency-Key was used for another transfer' };
  if (earlier) return { kind: 'repeated', transfer: earlier };
  if (request.cents > openingCents - purse.sentCents)
    return { kind: 'refused', status: 409, why: 'the balance is smaller than that' };
  const transfer: Transfer = { ...request, ...made };
  return {
    kind: 'made',
    transfer,
    purse: {
      sentCents: purse.sentCents + request.cents,
      ...(purse.transfers.length >= transfersMax && { dropped: (purse.dropped ?? 0) + 1 }),
      transfers: [transfer, ...purse.transfers].slice(0, transfersMax),
    },
  };
}
