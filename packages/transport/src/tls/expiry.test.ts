import { expect, test } from 'vitest';
import { findExpiryWarning } from './expiry.ts';

const dayMs = 86_400_000;
const validUntilMs = Date.UTC(2030, 2, 4, 5, 6, 7);
const warningAt = (days: number, leftMs: number): string | null =>
  findExpiryWarning(
    { file: '/etc/shop.pem', validFromMs: validUntilMs - days * dayMs, validUntilMs },
    validUntilMs - leftMs,
  );

test.for([6, 90, 396])('warns of a certificate for %i days once less than a sixth of them is left', (days) => {
  expect(warningAt(days, (days / 6) * dayMs)).toBeNull();
  expect(warningAt(days, (days / 6) * dayMs - 1)).toMatch(
    /^the certificate from \/etc\/shop.pem expires on 2030-03-04 at 05:06 UTC: renew/,
  );
});

test.for([1, 0])('names the commands that find and mend a failing renewal', (leftMs) => {
  expect(warningAt(90, leftMs)).toMatch(/certbot renew --dry-run.*--drop-domain/);
});

test('says that a certificate has expired', () => {
  expect(warningAt(90, 1)).toContain('expires on');
  expect(warningAt(90, 0)).toContain('expired on 2030-03-04 at 05:06 UTC, so browsers refuse the site');
});
