import { LimpetError } from '../errors/errors.ts';

/** What a release says of itself where another one may find it: in the run directory, and in the environment of the processes that it starts. */
export interface Release {
  readonly version: string;
  /**
   * Releases with the same number understand each other's processes, files of a running cluster and links. It changes with any
   * of these, and stands in the manifest of the package, too.
   */
  readonly contract: number;
}

/** This one. Every package of a release carries the same version; a test compares. */
export const release: Release = { version: '0.1.0', contract: 2 };

/** The version of a release that this one could misunderstand, null when it could not. `written`: its `release`, as it was left. */
export function findOtherRelease(written: unknown): string | null {
  const { version, contract } = Object(written) as { readonly [key in keyof Release]?: unknown };
  if (contract === undefined || contract === release.contract) return null;
  return version === release.version ? `${version} (contract ${contract})` : String(version);
}

/** Throws LIMPET_UPGRADED in a process whose supervisor is of a release that this one could misunderstand. `told`: the process's `LIMPET_RUN`, parsed. */
export function assertStarter(told: unknown): void {
  const running = findOtherRelease(Object(told).release);
  if (running !== null) throw new LimpetError('LIMPET_UPGRADED', { running, own: release.version });
}
