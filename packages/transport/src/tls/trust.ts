import { X509Certificate } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import { LimpetError, type PoolPlan } from '@limpet/core';
import { readTlsFile, tlsVersionMin } from './certificates.ts';

/** How a connection to an https upstream is verified: options of `tls.connect`. */
export interface TlsTrust {
  readonly rejectUnauthorized: boolean;
  readonly minVersion: 'TLSv1.2';
  /** Absent: what Node trusts anyway, `NODE_EXTRA_CA_CERTS` included. */
  readonly ca?: (string | Buffer)[];
}

/** Throws LIMPET_TLS when the pool's file of certificates cannot be used. */
export function trustOf({ caFile, isVerified }: Pick<PoolPlan, 'caFile' | 'isVerified'>): TlsTrust {
  const trust = { rejectUnauthorized: isVerified, minVersion: tlsVersionMin } as const;
  if (caFile === null) return trust;
  const pem = readTlsFile(caFile);
  try {
    // Parsed only to report a bad file by name. OpenSSL would silently ignore it.
    new X509Certificate(pem);
  } catch (error) {
    throw new LimpetError('LIMPET_TLS', { file: caFile, why: 'it has no certificate in PEM' }, error);
  }
  return { ...trust, ca: [...rootCertificates, pem] };
}
