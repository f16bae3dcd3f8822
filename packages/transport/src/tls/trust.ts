import { X509Certificate } from 'node:crypto';
import { LimpetError } from '@limpet/core';
import { loadTls, readTlsFile, tlsVersionMin } from './certificates.ts';

/** How a connection to an https upstream is verified: options of `tls.connect`. */
export interface TlsTrust {
  readonly rejectUnauthorized: boolean;
  readonly minVersion: 'TLSv1.2';
  readonly ciphers: string;
  /** Absent: what Node trusts anyway, `NODE_EXTRA_CA_CERTS` included. */
  readonly ca?: (string | Buffer)[];
}

/** Throws LIMPET_TLS when the pool's file of certificates cannot be used. */
export function trustOf({
  caFile,
  isVerified,
  ciphers = forwardSecretCiphers(),
}: {
  readonly caFile: string | null;
  readonly isVerified: boolean;
  readonly ciphers?: string;
}): TlsTrust {
  const trust = { rejectUnauthorized: isVerified, minVersion: tlsVersionMin, ciphers } as const;
  if (caFile === null) return trust;
  const pem = readTlsFile(caFile);
  try {
    // Parsed only to report a bad file by name. OpenSSL would silently ignore it.
    new X509Certificate(pem);
  } catch (error) {
    throw new LimpetError('LIMPET_TLS', { file: caFile, why: 'it has no PEM certificate' }, error);
  }
  // The option `ca` replaces the certificates that Node trusts by default, so they must be listed again.
  return { ...trust, ca: [...loadTls().getCACertificates(), pem] };
}

/** Node's cipher list without RSA key exchange, which has no forward secrecy (RFC 9325 §4.1). */
export const forwardSecretCiphers = (): string => `${loadTls().DEFAULT_CIPHERS}:!kRSA`;

/** Whether OpenSSL finds at least one suite in the list. */
export function isCipherList(ciphers: string): boolean {
  try {
    loadTls().createSecureContext({ ciphers });
    return ciphers !== '';
  } catch {
    return false;
  }
}
