import tls from 'node:tls';

/** Node's cipher list without RSA key exchange, which has no forward secrecy (RFC 9325 §4.1). */
export const forwardSecretCiphers = (): string => `${tls.DEFAULT_CIPHERS}:!kRSA`;

/** Whether OpenSSL finds at least one suite in the list. */
export function isCipherList(ciphers: string): boolean {
  try {
    tls.createSecureContext({ ciphers });
    return ciphers !== '';
  } catch {
    return false;
  }
}
