import { httpPort, httpsPort } from '@limpet/core';
import { isFrontUp, planFront, startFront, syncFront, warnOfFewFiles, writeFront } from '../front/haproxy.ts';
import { assertRecordsAreWhole, innerPortsOf, isAlone, readSites } from '../front/sites.ts';
import { domainsOf } from '../https/domains.ts';
import { problemOf, serviceError } from '../machine/machine.ts';
import { hasPublicState } from '../permissions/close-files.ts';
import { type InstalledService, type Service, stateFolderOf } from '../records/installed-services.ts';
import { isInUse } from '../systemd/ports.ts';
import { wake } from '../systemd/sleep.ts';
import { checkReattachment } from '../upgrade/upgrade-steps.ts';
import { moveSite, planMove } from './first-site.ts';
import { HeldJobs, readStatus } from './held-jobs.ts';

/** What the install of a site does to the front, if the site is or was behind it. Call `prepare` and `holdJobs`, and then `finish` or `undo`. */
export class FrontChange {
  readonly #plan: Service;
  readonly #others: readonly InstalledService[];
  /** The site that has ports 443 and 80 itself, with the record that it is to get. */
  #first: InstalledService | undefined;
  /** A killed install may have left this site with those ports, and another behind a front that does not exist. */
  readonly #isFirst: boolean;
  #isTouched = false;
  #heldJobs: HeldJobs | undefined;
  /** What the first site's restart does to its sessions, as the end of a sentence. */
  #aboutSessions = '';

  constructor(plan: Service) {
    this.#plan = plan;
    this.#others = readSites().filter(({ name }) => name !== plan.name);
    this.#isFirst = isAlone(plan);
  }

  /** Throws LIMPET_SERVICE for all that can be known beforehand. Changes no file. */
  async prepare(say: (line: string) => void): Promise<void> {
    const plan = this.#plan;
    assertRecordsAreWhole(plan.name);
    if (plan.front === undefined) return;
    for (const other of this.#others) {
      const shared = domainsOf(other)
        .filter((domain) => domainsOf(plan).includes(domain))
        .join();
      if (shared !== '')
        throw serviceError(
          `the site ${other.name} has ${shared}: choose another name, or first run limpet service install --service ${other.name} --drop-domain ${shared}`,
        );
    }
    planFront([...this.#others, plan]);
    const first = this.#others.find(isAlone);
    // That site has to restart anyway. It stays awake until this process ends.
    if (first !== undefined) await wake(first, say);
    if (first !== undefined) this.#first = await planMove(first, Object.values(innerPortsOf(plan)));
    else if (!this.#isFirst && !isFrontUp())
      for (const port of [httpPort, httpsPort])
        if (await isInUse(`:${port}`))
          throw serviceError(
            `another program listens on port ${port}, which the front needs: stop and disable it (ss -ltnp sport = ${port} names it)`,
          );
  }

  /** If the first site has to restart, waits for its scheduled runs, and lets no new one start. Throws LIMPET_SERVICE, with nothing changed. */
  async holdJobs(say: (line: string) => void): Promise<void> {
    const first = this.#others.find(isAlone);
    if (this.#first === undefined || first === undefined) return;
    const { appFile, appSessions } = await readStatus(first);
    if (appSessions?.keptIn === 'limpet') this.#aboutSessions = ', and keeps its sessions';
    else if (appFile !== null) {
      this.#aboutSessions = ', which ends any sessions in its memory';
      say(
        `warning: ${first.name} has to restart for a second site. Limpet does not keep its sessions, so the restart will end those in its memory`,
      );
    }
    this.#heldJobs = new HeldJobs(first, say);
    await this.#heldJobs.hold();
  }

  /** Where the authority's requests for the site's names arrive from now on: at a site that serves its own webroot, or at a port. */
  async leadChallenges(): Promise<{ readonly site: string } | { readonly port: number }> {
    if (this.#first !== undefined) return { site: this.#first.name };
    if (this.#isFirst) return { port: httpPort };
    this.#isTouched = true;
    await startFront(writeFront([...this.#others, this.#plan]));
    return { port: innerPortsOf(this.#plan).http };
  }

  /** Call it when the site serves, and has its record. */
  async finish(say: (line: string) => void): Promise<void> {
    this.#isTouched = true;
    if (this.#first === undefined) await syncFront();
    else await this.#move(this.#first, say);
    if (this.#plan.front !== undefined) for (const line of warnOfFewFiles(readSites())) say(line);
  }

  async #move(first: InstalledService, say: (line: string) => void): Promise<void> {
    const { name } = first;
    // A push or a deploy may have begun while the install has waited.
    checkReattachment(first, 'check-restart');
    const wasPublic = hasPublicState(name);
    say(
      `moving ${name} behind a front (a shared HAProxy), which takes over ports ${httpPort} and ${httpsPort}: ${name} restarts once${this.#aboutSessions}. Requests fail while its app shuts down, and for about a second more`,
    );
    await moveSite(first);
    await this.#heldJobs?.release();
    if (wasPublic && !hasPublicState(name)) say(`made private: ${stateFolderOf(name)}`);
  }

  /** Call it when the site has its former record again. Returns what has failed. */
  async undo(): Promise<readonly string[]> {
    await this.#heldJobs?.release();
    if (!this.#isTouched) return [];
    return await syncFront().then(
      () => [],
      (error: unknown) => [problemOf(error)],
    );
  }
}
