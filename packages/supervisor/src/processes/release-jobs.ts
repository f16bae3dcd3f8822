import type { Config } from '@limpet/config';
import { messageOf } from '@limpet/core';
import { findJobFolder, findJobVersion } from '../rules/jobs.ts';
import type { OperationState } from '../rules/operations/state.ts';

type Lines = Config['job'];

/** Reads the jobs from the configuration file of the release in this folder. */
export type ReadJobs = (release: string) => Promise<Lines>;

interface JobsListener {
  /** Lines that `lines` has lacked are known now. */
  onRead(): void;
  /** Must put the lines into the options. */
  onChange(lines: Lines): void;
  warn(message: string): void;
}

/** A release whose file is being read has null. */
type Reading = { lines: Lines | null };

/** The lines of `--job`. If the configuration file is a part of each release, they are those of the release whose code the jobs run. */
export class ReleaseJobs {
  readonly #options: Config;
  readonly #state: Pick<OperationState, 'desired' | 'lastRecall'>;
  readonly #read: ReadJobs | null;
  readonly #listener: JobsListener;
  readonly #readings = new Map<string, Reading>();

  /** `read` is null unless the releases have the jobs. */
  constructor(
    options: Config,
    state: Pick<OperationState, 'desired' | 'lastRecall'>,
    read: ReadJobs | null,
    listener: JobsListener,
  ) {
    [this.#options, this.#state, this.#read, this.#listener] = [options, state, read, listener];
    const folder = options.app?.release?.folder;
    if (folder !== undefined) this.#readings.set(folder, { lines: options.job });
  }

  get isOfReleases(): boolean {
    return this.#read !== null;
  }

  /** Null while they are not known: their file is being read, or the only node changes its version. */
  currentLines(): Lines | null {
    if (this.#read === null) return this.#options.job;
    this.#readAhead(this.#read);
    const { desired, lastRecall } = this.#state;
    const version = findJobVersion(desired.now, lastRecall?.version);
    if (version === null) return null;
    const reading = this.#readings.get(findJobFolder(desired.now, version) ?? '');
    // A version from outside the releases keeps the jobs that it has found.
    const lines = reading === undefined ? this.#options.job : reading.lines;
    if (lines !== null && lines !== this.#options.job) this.#listener.onChange(lines);
    return lines;
  }

  /** For a reload: the jobs of the serving release as its file has them now. `given` is from the release to which the link points. */
  async readAgain(given: Config): Promise<{ readonly lines: Lines; apply(): void }> {
    const read = this.#read;
    const { desired, lastRecall } = this.#state;
    const folder = findJobFolder(desired.now, findJobVersion(desired.now, lastRecall?.version) ?? desired.main);
    if (read === null || folder === undefined || !this.#readings.has(folder)) return { lines: given.job, apply() {} };
    const lines =
      folder === given.app?.release?.folder
        ? given.job
        : await read(folder).catch((error) => this.#keep(folder, error));
    const apply = (): void => {
      this.#readings.clear();
      this.#readings.set(folder, { lines });
    };
    return { lines, apply };
  }

  /** Reads the file of each version as soon as the version exists, so that its jobs need not wait when it has won. */
  #readAhead(read: ReadJobs): void {
    const { versions, restarts } = this.#state.desired.now;
    const link = this.#options.app?.release?.link;
    const own = versions.filter(({ program }) => program === null || program.release?.link === link);
    const folders = [...own, ...(own.includes(versions[0]) ? restarts : [])].flatMap(({ folder }) => folder ?? []);
    for (const folder of this.#readings.keys()) if (!folders.includes(folder)) this.#readings.delete(folder);
    for (const folder of folders) {
      if (this.#readings.has(folder)) continue;
      const reading: Reading = { lines: null };
      this.#readings.set(folder, reading);
      void read(folder)
        .catch((error) => this.#keep(folder, error))
        .then((lines) => {
          reading.lines = lines;
          this.#listener.onRead();
        });
    }
  }

  #keep(folder: string, error: unknown): Lines {
    this.#listener.warn(
      `the jobs stay as they are, because the configuration of ${folder} cannot be read: ${messageOf(error)}`,
    );
    return this.#options.job;
  }
}
