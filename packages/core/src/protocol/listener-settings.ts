/* How a balancer accepts clients: its parser, its certificates, and the largest head. */

/**
 * `fast`: the balancer's own parser reads simple requests, and node:http all others. `careful`: node:http reads all requests, as a fallback
 * in case that parser has a bug. `auto`: the default of this release.
 */
export type Lane = 'auto' | 'fast' | 'careful';

/** When a certificate is valid, in milliseconds since the epoch. */
export interface CertificateValidity {
  /** The file from which it was loaded. */
  readonly file: string;
  readonly validFromMs: number;
  readonly validUntilMs: number;
}

/** Paths of the PEM files with a certificate chain and its private key. SNI selects the certificate; the first is the default. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
}

/** The largest head that `--head-bytes` can allow. Processes read a little more, for what the balancer adds. */
export const headBytesCeiling = 1024 * 1024;

/** A balancer buffers a request body up to this size, so that the request can be retried. */
export const replayBytesMax = 64 * 1024;
