import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { type CertificateFiles, type CertificateValidity, LimpetError } from '@limpet/core';

/** Every process loads this file, and most never need Node's TLS, which is slow to load. */
export const loadTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls');

/** RFC 8996 deprecates older versions. */
export const tlsVersionMin = 'TLSv1.2';

const dnsName = /^[A-Za-z0-9._-]{1,253}$/;

export interface CertificatePair {
  readonly cert: Buffer;
  readonly key: Buffer;
}

interface LoadedCertificate {
  readonly pair: CertificatePair;
  readonly leaf: X509Certificate;
  readonly file: string;
}

/** Loads certificates with their keys, and selects one by SNI. */
export class Certificates {
  readonly #loaded: readonly LoadedCertificate[];
  /** Leaves out a certificate whose dates cannot be read. */
  readonly validities: readonly CertificateValidity[];

  /** Needs at least one pair. Throws LIMPET_TLS with the file and the reason. */
  constructor(files: readonly CertificateFiles[]) {
    this.#loaded = files.map(loadPair);
    this.validities = this.#loaded
      .map(({ file, leaf }) => ({
        file,
        validFromMs: Date.parse(leaf.validFrom),
        validUntilMs: Date.parse(leaf.validTo),
      }))
      .filter(({ validFromMs, validUntilMs }) => Number.isFinite(validFromMs + validUntilMs));
  }

  /** For clients that name no host, or one that is in no certificate: the first pair. */
  get first(): CertificatePair {
    const [first] = this.#loaded;
    if (first === undefined) throw new Error('broken invariant: the list of certificates is empty');
    return first.pair;
  }

  /**
   * The first certificate that is valid for the name. The name is untrusted and Node throws on some inputs, so only names with DNS syntax
   * are looked up (RFC 6066 §3, RFC 9525).
   */
  pairFor(name: string): CertificatePair | undefined {
    if (!dnsName.test(name)) return undefined;
    return this.#loaded.find(({ leaf }) => leaf.checkHost(name) !== undefined)?.pair;
  }
}

/** Changes when one of the files is rewritten, replaced or becomes inaccessible. */
export function stampOf(files: readonly CertificateFiles[]): string {
  return files
    .flatMap(({ cert, key }) => [cert, key])
    .map((path) => {
      try {
        const { ino, mtimeMs, size } = statSync(path);
        return `${ino}.${mtimeMs}.${size}`;
      } catch {
        return 'none';
      }
    })
    .join(' ');
}

function loadPair(files: CertificateFiles): LoadedCertificate {
  const cert = readTlsFile(files.cert);
  // A rename between two reads of one file would give half of each pair.
  const key = files.key === files.cert ? cert : readTlsFile(files.key);
  const leaf = attempt(files.cert, 'it is not a certificate in PEM format', () => {
    // Node would read the binary form (DER), too, and OpenSSL then blames the key.
    if (!cert.includes('-----BEGIN ')) throw new Error('no PEM');
    return new X509Certificate(cert);
  });
  if (isLocked(key)) throw new LimpetError('LIMPET_TLS', { file: files.key, why: unlock });
  try {
    loadTls().createSecureContext({ cert, key });
    return { pair: { cert, key }, leaf, file: files.cert };
  } catch (error) {
    const why = `it is not a PEM key for the certificate ${files.cert}`;
    const found = isMisordered(cert, key) ? { file: files.cert, why: reorder } : { file: files.key, why };
    throw new LimpetError('LIMPET_TLS', found, error);
  }
}

const unlock =
  'it has a passphrase, which cannot be entered when balancers start; write the key without one: openssl pkey -in <file> -out <new file>';
const reorder =
  'its certificates are in the wrong order: the one that belongs to the key must come first, then the one that signed it, and so on';

/** Whether a passphrase protects the key: as PKCS #8 has it, or the older form of OpenSSL. */
const isLocked = (key: Buffer): boolean =>
  /^(?:-----BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED)/m.test(key.toString('latin1'));

/** Whether the key belongs to a certificate of the chain that is not the first. */
function isMisordered(chain: Buffer, pem: Buffer): boolean {
  const [, ...others] =
    chain.toString('latin1').match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  try {
    const key = createPrivateKey(pem);
    return others.some((one) => new X509Certificate(one).checkPrivateKey(key));
  } catch {
    // The key, or one of the certificates, cannot be read at all.
    return false;
  }
}

/** Throws LIMPET_TLS with the file and what is wrong with it. */
export function readTlsFile(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    throw new LimpetError('LIMPET_TLS', { file: path, why: isMissing ? 'it does not exist' : 'it cannot be read' });
  }
}

function attempt<T>(file: string, why: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw new LimpetError('LIMPET_TLS', { file, why }, error);
  }
}
