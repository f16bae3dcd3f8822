import type { AppOptions } from '@limpet/config';
import { attempt } from '@limpet/core';
import type { AppVersion } from '../base/desired-state.ts';
import { readOwnVariables } from './releases.ts';

type Variables = AppOptions['env'];

interface FrozenVariables {
  readonly variables: Variables;
  /** The entry `environment` of the recorded options at that time. */
  readonly digest: unknown;
}

/**
 * The environment variables of each version, by its name. A file that was edited for a new version must not break those to which a
 * rollback returns, so their values are frozen. They contain secrets, and are therefore kept only in memory.
 */
export class VersionVariables {
  /** What `readOwnVariables` has given last. By the time of the next deploy, the files have been edited. */
  readonly #lastOwn = new Map<string, Variables>();
  #frozen = new Map<string, FrozenVariables>();

  /** For a new process of the version. `shared`: the variables of `limpet start`. Throws if a file cannot be read. */
  read(version: AppVersion, shared: Variables): Variables {
    return this.#frozen.get(version.name)?.variables ?? { ...shared, ...this.#readOwn(version) };
  }

  /** Call for a version whose workers an earlier supervisor has started. */
  inherit(version: AppVersion): void {
    attempt(() => this.#readOwn(version), null);
  }

  /** Keeps the values that these versions have now, unless they are frozen already. */
  freeze(versions: readonly AppVersion[], shared: Variables, digest: unknown): void {
    for (const { name } of versions) {
      const own = this.#lastOwn.get(name);
      if (own !== undefined && !this.#frozen.has(name))
        this.#frozen.set(name, { variables: { ...shared, ...own }, digest });
    }
  }

  /** Gives these versions the current values again, unless `restart` throws. */
  thaw(versions: readonly AppVersion[], restart: () => void): void {
    const before = new Map(this.#frozen);
    for (const { name } of versions) this.#frozen.delete(name);
    try {
      restart();
    } catch (error) {
      this.#frozen = before;
      throw error;
    }
  }

  /** Undefined unless the version is frozen. */
  digestOf(name: string): unknown {
    return this.#frozen.get(name)?.digest;
  }

  forget(name: string): void {
    this.#lastOwn.delete(name);
    this.#frozen.delete(name);
  }

  #readOwn(version: AppVersion): Variables {
    const own = readOwnVariables(version);
    this.#lastOwn.set(version.name, own);
    return own;
  }
}
