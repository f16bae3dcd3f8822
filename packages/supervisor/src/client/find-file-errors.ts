import { existsSync } from 'node:fs';
import type { Config } from '@limpet/config';
import { LimpetError } from '@limpet/core';
import { Certificates, findExpiryWarning, trustOf } from '@limpet/transport';
import { runDirectoryAt } from '../run-directory/run-directory.ts';
import { loadKeys } from '../settings/keys.ts';

/** The errors that a start would report for the secret and certificate files. Has no side effects. */
export function findFileErrors({
  runDir,
  secretFile,
  tls,
  pools = [],
}: Pick<Config, 'runDir' | 'secretFile' | 'tls' | 'pools'>): readonly LimpetError[] {
  const { keys } = runDirectoryAt(runDir);
  // The first start makes that file.
  const hasKeys = secretFile !== null || existsSync(keys);
  const checks: readonly (() => unknown)[] = [
    ...(hasKeys ? [() => loadKeys(secretFile, keys)] : []),
    ...tls.map((pair) => () => new Certificates([pair])),
    ...pools.map((pool) => () => trustOf(pool)),
  ];
  const errors = checks.flatMap(errorOf);
  // Pools may share a file.
  return [...new Map(errors.map((error) => [error.message, error])).values()];
}

/** The warnings that a start would log about the expiry of the certificates in these files. Throws LIMPET_TLS. */
export const findCertificateWarnings = (tls: Config['tls']): readonly string[] =>
  tls.flatMap((pair) => new Certificates([pair]).validities).flatMap((one) => findExpiryWarning(one, Date.now()) ?? []);

/** When the certificates expire that have such a warning. Throws LIMPET_TLS. */
export const findExpiries = (tls: Config['tls']): readonly number[] =>
  tls
    .flatMap((pair) => new Certificates([pair]).validities)
    .flatMap((one) => (findExpiryWarning(one, Date.now()) === null ? [] : one.validUntilMs));

function errorOf(check: () => unknown): readonly LimpetError[] {
  try {
    check();
    return [];
  } catch (error) {
    if (error instanceof LimpetError) return [error];
    throw error;
  }
}
