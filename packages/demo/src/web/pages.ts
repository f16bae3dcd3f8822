import type { Summary } from '../bank/ledger.ts';
import { ledgerDelayMs } from '../bank/ledger.ts';
import { ledgerLines } from '../bank/ledger-lines.ts';
import type { Transfer, TransferHistory } from '../bank/transfer.ts';
import { formatCents, transfersMax } from '../bank/transfer.ts';
import { accountField, type Html, html, outcomeNote } from './layout.ts';
import type { Preferences } from './state.ts';

export const accountMax = 40;
export const payeeMax = 40;

const note = html`<p class="note">The ledger is a file of ${ledgerLines.toLocaleString('en')} made-up lines behind a delay of
${ledgerDelayMs} ms. It plays the slow database: after the first look the sums live in the session.</p>`;

export const signInPage = (problem: string | null): Html => html`<h1>Limpet demo</h1>
<p>A small bank. Any name will do; there is no password.</p>
${problem === null ? null : html`<p class="problem" role="alert">${problem}</p>`}
<form method="post" action="/sign-in" class="card">
<label for="account">Account name</label>
<input id="account" name="account" required maxlength="${accountMax}" autocomplete="username" autocapitalize="none" autofocus>
<button>Sign in</button>
</form>
<p class="note">The next page names the node that serves you, and shows how to kill that node.</p>`;

const amount = (cents: number, preferences: Preferences): Html =>
  html`<td class="amount${cents < 0 ? '' : ' in'}">${formatCents(cents, preferences.amounts)}</td>`;

const balanceNow = (summary: Summary, purse: TransferHistory, preferences: Preferences): Html =>
  html`<p class="big" id="balance">${formatCents(summary.balanceCents - purse.sentCents, preferences.amounts)}</p>`;

export const overviewPage = (summary: Summary, purse: TransferHistory, preferences: Preferences): Html => html`
${balanceNow(summary, purse, preferences)}
<p>${summary.entries.toLocaleString('en')} transactions in ${summary.categories.length} categories.</p>
<div class="card scroll"><table>
<thead><tr><th scope="col">Category</th><th scope="col" class="amount">Number</th><th scope="col" class="amount">Sum</th></tr></thead>
<tbody>${summary.categories.map(
  (sum) =>
    html`<tr><th scope="row">${sum.category}</th><td class="amount">${sum.count}</td>${amount(sum.cents, preferences)}</tr>`,
)}</tbody>
</table></div>
${note}`;

export const balancePage = (summary: Summary, purse: TransferHistory, preferences: Preferences): Html => html`
${balanceNow(summary, purse, preferences)}
<div class="card"><dl>
<dt>Ledger</dt><dd>${formatCents(summary.balanceCents, preferences.amounts)}</dd>
<dt>Sent since you signed in</dt><dd>${formatCents(-purse.sentCents, preferences.amounts)}</dd>
</dl></div>
<p><a class="button" href="/transfer">Make a transfer</a></p>`;

/** The latest transactions, the transfers of this session first. */
export function transactionsPage(summary: Summary, purse: TransferHistory, preferences: Preferences): Html {
  const { transfers, dropped = 0 } = purse;
  const rowOf = ({
    day,
    payee,
    category,
    cents,
  }: Record<'day' | 'payee' | 'category', string> & { cents: number }): Html =>
    html`<tr><td class="day">${day}</td><td class="payee">${payee}</td><td class="category">${category}</td>${amount(cents, preferences)}</tr>`;
  const own = transfers.map(({ at, payee, cents }) =>
    rowOf({ day: new Date(at).toISOString().slice(0, 10), payee, category: 'transfer', cents: -cents }),
  );
  const older = summary.recent.slice(0, Math.max(0, preferences.rows - own.length)).map(rowOf);
  const gap = html`<tr><td colspan="4" class="note">${dropped} earlier ${dropped === 1 ? 'transfer is' : 'transfers are'} left out, because
the session lists only the latest ${transfersMax}. The balance includes all.</td></tr>`;
  const total = summary.entries + transfers.length + dropped;
  return html`<div class="card scroll"><table>
<thead><tr><th scope="col">Day (UTC)</th><th scope="col">To or from</th><th scope="col" class="category">Category</th><th scope="col" class="amount">Amount</th></tr></thead>
<tbody>${own}${dropped === 0 ? null : gap}${older}</tbody>
</table></div>
<p class="note">${own.length + older.length} of ${total.toLocaleString('en')} transactions, the latest first.</p>`;
}

export interface TransferForm {
  /** Idempotency key of the form, so that submitting it twice moves the money once. */
  readonly key: string;
  readonly account: string;
  /** Why the last transfer was not sent, and what the user had typed. */
  readonly refused: { readonly why: string; readonly payee: string; readonly amount: string } | null;
  readonly done: Transfer | null;
}

/** The form of a transfer, and what became of the last one. */
export const transferPage = (
  form: TransferForm,
  summary: Summary,
  purse: TransferHistory,
  preferences: Preferences,
): Html => html`${balanceNow(summary, purse, preferences)}
${
  form.done === null
    ? null
    : outcomeNote('done', `${formatCents(form.done.cents, preferences.amounts)} sent to ${form.done.payee}.`)
}
${form.refused === null ? null : outcomeNote('problem', `Not sent: ${form.refused.why}.`)}
<form method="post" action="/transfer" class="card">
<input type="hidden" name="key" value="${form.key}">${accountField(form.account)}
<label for="payee">To</label>
<input id="payee" name="payee" value="${form.refused?.payee ?? null}" required maxlength="${payeeMax}" autocomplete="off">
<label for="amount">Amount</label>
<input id="amount" name="amount" value="${form.refused?.amount ?? null}" required inputmode="decimal" placeholder="${formatCents(1_250, preferences.amounts)}" autocomplete="off">
<button>Transfer</button>
</form>
<p class="note">The form carries an idempotency key: sending it twice moves the money once. The session keeps the latest
${transfersMax} transfers with their keys, and they end with it.</p>`;

const choice = (name: string, value: string, chosen: string, label: string): Html => html`<label class="choice"><input
type="radio" name="${name}" value="${value}"${value === chosen ? html` checked` : null}> ${label}</label>`;

export const preferencesPage = (
  account: string,
  preferences: Preferences,
  isKept: boolean,
): Html => html`${isKept ? outcomeNote('done', 'Your preferences are kept.') : null}
<form method="post" action="/preferences" class="card">${accountField(account)}
<fieldset><legend>Colours</legend>${choice('theme', 'auto', preferences.theme, 'as the system')}
${choice('theme', 'light', preferences.theme, 'light')}${choice('theme', 'dark', preferences.theme, 'dark')}</fieldset>
<fieldset><legend>Amounts</legend>${choice('amounts', 'point', preferences.amounts, '1,234.50')}
${choice('amounts', 'comma', preferences.amounts, '1.234,50')}</fieldset>
<fieldset><legend>Transactions shown</legend>${['5', '10'].map((rows) =>
  choice('rows', rows, String(preferences.rows), rows),
)}</fieldset>
<button>Keep</button>
</form>`;

export const failurePage = (title: string, cause: string): Html =>
  html`<h1>${title}</h1><p class="problem" role="alert">${cause}</p><p><a href="/">To the start</a></p>`;
