import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { messageOf } from '@limpet/core';
import { socketPath } from '@limpet/transport';
import { replaceFile } from '../base/files.ts';
import type { ProcessEnvironment } from '../processes/environment.ts';
import { type Lock, lockRunDirectory } from '../run-directory/lock.ts';
import { openRunDirectory } from '../run-directory/run-directory.ts';
import type { CurrentLog } from '../session-log/current-log.ts';

/** Short, so that a command right after a deletion still finds the cluster. */
const checkMs = 100;

interface FileBackup {
  readonly changed: string;
  readonly text: string;
}

/**
 * Restores the run directory if it is deleted while the cluster runs, for example by a cleaner of /tmp: the sockets, then keys, token and
 * records from memory. Without them no command finds the cluster and no node comes back.
 */
export class RunDirectoryGuard {
  readonly #environment: ProcessEnvironment;
  readonly #sessionLog: CurrentLog | null;
  readonly #files: readonly string[];
  readonly #copies = new Map<string, FileBackup>();
  readonly #stopChecks: () => void;
  #isBusy = false;
  #isClosed = false;
  /** The last error, kept so that it is logged only once. */
  #failure: string | null = null;
  /** The lock of a recreated folder. Locks are bound to the inode. */
  #lock: Lock | null = null;
  #folder: number | null;

  constructor(environment: ProcessEnvironment, sessionLog: CurrentLog | null) {
    this.#environment = environment;
    this.#sessionLog = sessionLog;
    const { run } = environment;
    const records = [run.views, run.desiredState, run.drains, run.weights, run.options, run.processes, run.sessionLog];
    // `cluster` is restored last, because commands take it to mean that the rest exists.
    this.#files = [run.keys, run.adminToken, ...records, run.jobs, run.maintenance, run.cluster];
    this.#folder = inodeOf(environment.run.path);
    this.#stopChecks = environment.pace.every(checkMs, () => this.#check());
  }

  /** For a file that was changed or deleted on purpose. */
  refresh(path: string): void {
    this.#copies.delete(path);
    this.#remember(path);
  }

  /** Call before the cluster deletes its own files. */
  stop(): void {
    this.#isClosed = true;
    this.#stopChecks();
  }

  async close(): Promise<void> {
    this.stop();
    await this.#lock?.release();
  }

  #check(): void {
    if (this.#isBusy) return;
    for (const path of this.#files) this.#remember(path);
    if (this.#isWhole()) {
      this.#renewLog();
      this.#sessionLog?.recordClockGap();
      return;
    }
    this.#isBusy = true;
    this.#renew()
      .then(
        () => {
          this.#failure = null;
        },
        (error: unknown) => this.#failed(messageOf(error)),
      )
      .finally(() => {
        this.#isBusy = false;
      });
  }

  #renewLog(): void {
    const sessionLog = this.#sessionLog;
    try {
      if (sessionLog === null || !sessionLog.renew()) return;
      this.#environment.warn(
        `the session log ${sessionLog.path} was deleted, and the nodes write it again; exclude it from cleanups (systemd: RemoveIPC=no), or choose another directory with --session-log <dir>`,
      );
    } catch (error) {
      this.#failed(messageOf(error));
    }
  }

  #failed(why: string): void {
    if (why !== this.#failure) this.#report(`cannot be recreated: ${why}`);
    this.#failure = why;
  }

  #remember(path: string): void {
    try {
      const stat = statSync(path, { throwIfNoEntry: false });
      if (stat === undefined) return;
      const changed = `${stat.ino} ${stat.mtimeMs} ${stat.size}`;
      if (this.#copies.get(path)?.changed === changed) return;
      this.#copies.set(path, { changed, text: readFileSync(path, 'utf8') });
    } catch {
      // The file was replaced meanwhile or is unreadable. The next check tries again.
    }
  }

  /** Only the admin token may be missing: operators delete it to get a new one with the next start. */
  #isWhole(): boolean {
    const { run, sockets } = this.#environment;
    const known = [run.keys, run.sessionLog, run.cluster].filter((path) => this.#copies.has(path));
    return [socketPath(sockets, 'control'), run.logs, ...known].every((path) => existsSync(path));
  }

  async #renew(): Promise<void> {
    const { run, sockets, outputs, control } = this.#environment;
    openRunDirectory(run.path);
    await this.#renewLock();
    if (this.#isClosed) return;
    mkdirSync(sockets, { recursive: true, mode: 0o700 });
    outputs.renew();
    this.#renewLog();
    await control.renew();
    for (const peer of control.of('app')) peer.send({ kind: 'renew-sockets' });
    for (const path of this.#files) {
      const text = this.#copies.get(path)?.text;
      if (text !== undefined && !existsSync(path)) replaceFile(path, text, false);
    }
    this.#report('was deleted, wholly or in part, and has been recreated');
  }

  /** Rejects if another cluster has been started in the new folder. */
  async #renewLock(): Promise<void> {
    const { path } = this.#environment.run;
    const folder = inodeOf(path);
    if (folder === this.#folder) return;
    const lock = await lockRunDirectory(this.#environment.run);
    if (lock === null) throw new Error('another cluster was started there');
    await this.#lock?.release();
    this.#lock = lock;
    this.#folder = folder;
  }

  #report(what: string): void {
    this.#environment.warn(`the run directory ${this.#environment.run.path} ${what}`);
  }
}

const inodeOf = (path: string): number | null => statSync(path, { throwIfNoEntry: false })?.ino ?? null;
