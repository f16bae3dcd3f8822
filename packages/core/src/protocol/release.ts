import { LimpetError } from '../errors/errors.ts';

/** Identifies a release to other releases, in the run directory and in the environment of child processes. */
export interface Release {
  readonly version: string;
  /**
   * Releases with the same number have compatible processes, runtime files and links. Raise it when any of these changes, also in the
   * package manifest.
   */
  readonly contract: number;
}

/** All packages must have this version; a test checks it. */
export const release: Release = { version: '5.0.0', contract: 3 };

/** Whether this release can take over the processes of that version. Releases before 4.0.0 state the same contract, and are refused. */
export const isSupported = (version: unknown): boolean => Number.parseInt(String(version), 10) >= 4;

/** The other release's version if it is incompatible with this one, otherwise null. `written`: its unvalidated `release`. */
export function findOtherRelease(written: unknown): string | null {
  const { version, contract } = Object(written) as { readonly [key in keyof Release]?: unknown };
  if (contract === undefined) return null;
  if (contract === release.contract && isSupported(version)) return null;
  return version === release.version ? `${version} (internal protocol ${contract})` : String(version);
}

/** Throws LIMPET_UPGRADED if the supervisor's release is incompatible with this one. `reported`: the parsed `LIMPET_RUN`. */
export function assertStarter(reported: unknown): void {
  const running = findOtherRelease(Object(reported).release);
  if (running !== null) throw new LimpetError('LIMPET_UPGRADED', { running, own: release.version });
}
