import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export const tlsFixture = (name: string): string =>
  fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));
export const dayMs = 86_400_000;
const digitsOf = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19).replace(/\D/g, '')}Z`;

/** Writes a fixture with other dates: 90 days, of which `leftMs` are left. A server does not check its own certificate's signature. */
export function writeCertificate(file: string, leftMs: number, name = 'one'): number {
  const { raw, validFrom, validTo } = new X509Certificate(readFileSync(tlsFixture(`${name}.cert.pem`)));
  const untilMs = 1_000 * Math.ceil((Date.now() + leftMs) / 1_000);
  // The fixtures begin with a year of two digits, and end with one of four.
  raw.write(digitsOf(untilMs - 90 * dayMs).slice(2), raw.indexOf(digitsOf(Date.parse(validFrom)).slice(2)));
  raw.write(digitsOf(untilMs), raw.indexOf(digitsOf(Date.parse(validTo))));
  writeFileSync(`${file}.new`, new X509Certificate(raw).toString());
  renameSync(`${file}.new`, file);
  return untilMs;
}
