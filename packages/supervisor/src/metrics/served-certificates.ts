import type { CertificateValidity } from '@limpet/core';
import { findExpiryWarning } from '@limpet/transport';

export interface CertificateStatus extends CertificateValidity {
  /** Present once less than a sixth of its lifetime is left. */
  readonly warning?: string;
}

/** A balancer, with what it has reported last. */
interface CertificateHolder {
  readonly certificates?: readonly CertificateValidity[] | undefined;
}

/** The certificates that the balancers have loaded. After a broken renewal, these are not the ones in the files. */
export class ServedCertificates {
  readonly #balancers: readonly CertificateHolder[];
  /** The last warning about each file. */
  readonly #told = new Map<string, string>();

  constructor(balancers: readonly CertificateHolder[]) {
    this.#balancers = balancers;
  }

  /** One for each file. Where the balancers differ, it is the one that expires first. */
  describe(nowMs: number): readonly CertificateStatus[] {
    const byFile = new Map<string, CertificateValidity>();
    for (const certificate of this.#balancers.flatMap(({ certificates = [] }) => certificates)) {
      const known = byFile.get(certificate.file);
      if (known === undefined || certificate.validUntilMs < known.validUntilMs)
        byFile.set(certificate.file, certificate);
    }
    return [...byFile.values()].map((certificate) => {
      const warning = findExpiryWarning(certificate, nowMs);
      return warning === null ? certificate : { ...certificate, warning };
    });
  }

  /** The warnings that have changed since the last call. */
  takeNews(nowMs: number): readonly string[] {
    return this.describe(nowMs).flatMap(({ file, warning }) => {
      if (warning === undefined || warning === this.#told.get(file)) return [];
      this.#told.set(file, warning);
      return warning;
    });
  }
}
