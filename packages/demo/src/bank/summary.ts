import type { LedgerEntry } from './ledger-lines.ts';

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

/** Bounds what a session keeps of the ledger: 40 entries are about 3 KB. */
const recentMax = 40;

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
