import { ownReason } from '../../base/events.ts';
import type { VersionRequests, VersionVerdict } from '../../base/version-verdict.ts';

const failuresMax = 3;
/** An app may need a moment to reach its database again. */
const pauseMs = 3_000;
/** Also counts the attempts at which no node was there to ask. */
const attemptsMax = 20;

/** The status of `GET /`. `absent`: no node has taken the request. `late`: no response has come in time. */
export type HomePageResult = number | 'absent' | 'late';

export interface HomePageProbe {
  /** The version that is replaced, and what it has answered. */
  readonly old: { readonly name: string; readonly status: number };
  ask(): Promise<HomePageResult>;
  sleep(ms: number): Promise<unknown>;
}

export const works = (result: HomePageResult): result is number => typeof result === 'number' && result < 500;

/** Judges a pushed version that no visitor has reached by the end of its deploy. When in doubt, the version passes. */
export class HomePageCheck {
  readonly version: string;
  readonly #probe: HomePageProbe;
  /** Null until the check has begun. */
  #verdict: VersionVerdict | null = null;
  #isCancelled = false;

  constructor(version: string, probe: HomePageProbe) {
    [this.version, this.#probe] = [version, probe];
  }

  /** Call when the deploy would end. The first call begins the check. A scanner's 404 says nothing about the app, so it is no visit. */
  verdictOf({ requests, clientErrors }: VersionRequests): VersionVerdict {
    if (this.#verdict !== null) return this.#verdict;
    if (requests > clientErrors) return { kind: 'pass' };
    this.#verdict = { kind: 'wait' };
    void this.#judge().then((verdict) => {
      this.#verdict = verdict;
    });
    return this.#verdict;
  }

  /** The version is gone, and a later one may get its name. */
  cancel(): void {
    this.#isCancelled = true;
  }

  async #judge(): Promise<VersionVerdict> {
    let failures = 0;
    for (let attempt = 0; attempt < attemptsMax && !this.#isCancelled; attempt += 1) {
      const result = await this.#probe.ask();
      if (works(result) || result === 'late') break;
      if (result !== 'absent') failures += 1;
      if (failures < failuresMax) {
        await this.#probe.sleep(pauseMs);
        continue;
      }
      const { old } = this.#probe;
      const why = `its home page fails: GET / has failed ${failures} times, last with status ${result}, whereas ${old.name} has answered it with ${old.status}. To deploy it anyway, push with git push -o no-check`;
      return { kind: 'fail', why: ownReason(why) };
    }
    return { kind: 'pass' };
  }
}
