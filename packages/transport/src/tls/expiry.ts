import type { CertificateValidity } from '@limpet/core';

/**
 * The share of its lifetime below which a certificate's renewal is overdue. certbot renews when a third is left, so it has failed for a
 * while by then. The alert `LimpetCertificateExpiresSoon` has the same figure.
 */
const overdueShare = 1 / 6;

const formatTime = (ms: number): string => `${new Date(ms).toISOString().slice(0, 16).replace('T', ' at ')} UTC`;

/** Null while the certificate has enough time left. The text changes only when the certificate expires, so it can be logged once. */
export function findExpiryWarning(
  { file, validFromMs, validUntilMs }: CertificateValidity,
  nowMs: number,
): string | null {
  const leftMs = validUntilMs - nowMs;
  if (leftMs > 0 && leftMs >= overdueShare * (validUntilMs - validFromMs)) return null;
  const when = formatTime(validUntilMs);
  const what = leftMs > 0 ? `expires on ${when}` : `expired on ${when}, so browsers refuse the site`;
  return `the certificate from ${file} ${what}: renew it. With certbot, \`certbot renew --dry-run\` shows why the renewal fails. With --domain, the renewal fails for all names if one of them no longer points to this machine: remove that name with \`limpet service install --drop-domain <name>\``;
}
