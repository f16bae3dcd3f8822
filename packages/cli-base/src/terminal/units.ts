/** `40 s`, `3 min`, `5 h`, `12 d`. */
export function formatAge(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 2 * 86_400 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

/** `3 min ago`. */
export const ago = (at: number): string => `${formatAge(Date.now() - at)} ago`;

/** `1 node`, `4 nodes`. */
export const count = (n: number, one: string): string => `${n} ${one}${n === 1 ? '' : 's'}`;

/** Whole milliseconds from 10 on, a tenth below; seconds from 10 s on. */
export function ms(value: number): string {
  if (value >= 10_000) return `${(value / 1000).toFixed(1)} s`;
  return `${value < 10 && !Number.isInteger(value) ? value.toFixed(1) : Math.round(value)} ms`;
}

export const formatShare = (share: number): string => `${Math.round(100 * share)} %`;

/** `1,204`. The first use of `Intl` would delay a start by 15 ms. */
export const formatWhole = (value: number): string => String(Math.round(value)).replace(/\B(?=(?:\d{3})+$)/g, ',');

/** `512 bytes`, `3.4 MiB`. */
export function formatBytes(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power === 0 ? `${bytes} bytes` : `${(bytes / 1024 ** power).toFixed(1)} ${'KMG'[power - 1]}iB`;
}

/** Rounded up to ten seconds, and near the end to one, so that a progress line seldom changes. */
export function formatTimeLeft(leftMs: number): string {
  const stepMs = leftMs > 10_000 ? 10_000 : 1_000;
  return `${(Math.ceil(leftMs / stepMs) * stepMs) / 1_000} s`;
}
