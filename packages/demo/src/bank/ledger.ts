import { lstat, mkdir, mkdtemp, readFile, rename, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { formatLedger, generateLedger, type LedgerEntry, parseLedger, seedOf } from './ledger-lines.ts';

/** Simulates a slow database. The pages mention this delay. */
export const ledgerDelayMs = 250;
/** Limits disk use, because any name can sign in and each ledger is about 120 KB. Further accounts share ledgers. */
const ledgersMax = 100;

/** The slow backend. It returns the same data on every node. */
export interface Ledger {
  /** Reads the account's ledger file and adds it up; takes at least `ledgerDelayMs`. */
  summary(account: string): Promise<Summary>;
}

/** The folder's name is predictable, so another user may have created it, or a link, first. A random folder is used in that case. */
async function privateFolder(): Promise<string> {
  const { uid } = userInfo();
  const folder = join(tmpdir(), `limpet-demo-${uid}`);
  await mkdir(folder, { mode: 0o700 }).catch(() => undefined);
  const found = await lstat(folder).catch(() => null);
  const ours = found?.isDirectory() && (uid < 0 || (found.uid === uid && (found.mode & 0o077) === 0));
  return ours ? folder : mkdtemp(join(tmpdir(), 'limpet-demo-'));
}

/** Keeps ledger files in `folder` (a private temporary one when null) and writes each when it is first asked for. */
export function openLedger(folder: string | null = null): Ledger {
  let place: Promise<string> | null = null;

  async function textOf(seed: number): Promise<string> {
    place ??= folder === null ? privateFolder() : Promise.resolve(folder);
    const file = join(await place, `ledger-${seed}.csv`);
    const found = await readFile(file, 'utf8').catch(() => null);
    if (found !== null) return found;
    const text = formatLedger(generateLedger(seed));
    // The rename is atomic, so another node never reads a partial file.
    const draft = `${file}.${process.pid}.${process.hrtime.bigint()}`;
    await writeFile(draft, text, { mode: 0o600 });
    await rename(draft, file);
    return text;
  }

  return {
    async summary(account) {
      await delay(ledgerDelayMs);
      return summarise(parseLedger(await textOf(seedOf(account) % ledgersMax)));
    },
  };
}

interface CategorySum {
  readonly category: string;
  readonly count: number;
  readonly cents: number;
}

/** The result of the slow query, which the session caches. */
export interface Summary {
  readonly entries: number;
  readonly balanceCents: number;
  /** Largest first. */
  readonly categories: readonly CategorySum[];
  /** Newest first, at most `recentMax`. */
  readonly recent: readonly LedgerEntry[];
}

/** Bounds what a session keeps of the ledger. With its transfers, the session has to fit into a sealed cookie of 2,800 bytes. */
const recentMax = 10;

export function summarise(entries: readonly LedgerEntry[]): Summary {
  const sums = new Map<string, CategorySum>();
  for (const { category, cents } of entries) {
    const sum = sums.get(category);
    sums.set(category, { category, count: (sum?.count ?? 0) + 1, cents: (sum?.cents ?? 0) + cents });
  }
  return {
    entries: entries.length,
    balanceCents: entries.reduce((total, entry) => total + entry.cents, 0),
    categories: [...sums.values()].sort((a, b) => Math.abs(b.cents) - Math.abs(a.cents)),
    recent: entries.slice(-recentMax).reverse(),
  };
}
