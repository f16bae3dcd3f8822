const numbers = new Intl.NumberFormat('en');
const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' });
const calendar = new Intl.DateTimeFormat('sv', {
  year: 'numeric',
  month: '2-digit',
  day: '2-digit',
  hour: '2-digit',
  minute: '2-digit',
  timeZoneName: 'short',
});

export const formatCount = (count: number): string => numbers.format(Math.round(count));

export const formatTime = (at: number): string => clock.format(at);

/** `2027-01-06 03:17 CET`, which is how Swedes write it. It names its zone, because the server may be in another. */
export const formatDateTime = (at: number): string => calendar.format(at);

export const capitalize = (text: string): string => text.replace(/^./, (first) => first.toUpperCase());

/** `1 session`, `2 sessions`. */
export const countOf = (count: number, noun: string): string =>
  `${formatCount(count)} ${noun}${Math.round(count) === 1 ? '' : 's'}`;

/** `7.9 ms`, `62 ms`, `1.4 s`. */
export function formatMs(ms: number): string {
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  return `${ms < 10 ? ms.toFixed(1).replace(/\.0$/, '') : Math.round(ms)} ms`;
}

/** `512 bytes`, `3.4 MiB`, as the commands print sizes. */
export function formatBytes(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power === 0 ? countOf(bytes, 'byte') : `${(bytes / 1024 ** power).toFixed(1)} ${'KMG'[power - 1]}iB`;
}

/** A share of 1 is one processor core. */
export const formatShare = (share: number): string => `${Math.round(share * 100)} %`;

/** `n1`, `n1 and n2`, `n1, n2 and n3`. */
export function listOf(words: readonly string[]): string {
  const last = words.at(-1) ?? '';
  return words.length < 2 ? last : `${words.slice(0, -1).join(', ')} and ${last}`;
}

/** Longer lists are replaced by a count. */
export const namesMax = 7;

/** `n1 and n2`, `31 nodes`. */
export const namesOf = (names: readonly string[], noun: string): string =>
  names.length === 0 || names.length > namesMax ? countOf(names.length, noun) : listOf(names);

/** `0.5`, `1,200`: a small rate is not rounded to 0. */
export const formatRate = (rate: number): string =>
  rate < 10 ? String(Number(rate.toPrecision(2))) : formatCount(rate);

export const formatPercent = (percent: number): string => `${Number(percent.toPrecision(percent < 10 ? 2 : 4))} %`;

/** `45 s`, `90 min`, `26 h`, `3 d`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, ms / 1_000);
  const units = [
    [86_400, 'd'],
    [3_600, 'h'],
    [60, 'min'],
  ] as const;
  const [size, unit] = units.find(([length]) => seconds >= 2 * length) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${unit}`;
}
