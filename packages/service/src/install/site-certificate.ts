import { chmodSync, chownSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { httpPort, LimpetError } from '@limpet/core';
import { adviseTimer, assertAccount, orderCertificate } from '../https/certbot.ts';
import {
  certNameOf,
  formatRenewalHook,
  listHttpRenewals,
  liveFolderOf,
  readValidNames,
  renewalFileOf,
  renewalHookOf,
  withAutorenew,
} from '../https/certbot-files.ts';
import {
  challengePath,
  findAddresses,
  type NamedAddress,
  probe,
  whileLending,
  whileServing,
} from '../https/challenge.ts';
import { domainsOf, httpsFolderOf, pairFileOf, webrootOf } from '../https/domains.ts';
import { type Changes, readPresent, statOf, writeWhole } from '../machine/changes.ts';
import { type Account, runProgram } from '../machine/machine.ts';
import type { Units } from '../machine/units.ts';
import type { Service } from '../records/installed-services.ts';
import { addressesOfSocket, portOf } from '../systemd/ports.ts';
import type { FrontChange } from './front-change.ts';

type Say = (line: string) => void;

/** The names of the certificate that certbot has for the service. */
const readOrderedNames = (name: string): readonly string[] =>
  existsSync(renewalFileOf(name)) ? readValidNames(join(liveFolderOf(name), 'cert.pem')) : [];

function setAutorenew(name: string, isOn: boolean): void {
  const text = readPresent(renewalFileOf(name));
  if (text && withAutorenew(text, isOn) !== text) writeWhole(renewalFileOf(name), withAutorenew(text, isOn));
}

/** Gets the certificate of a service with `--domain`, and sets up its renewal. Call `prepare`, and then `provide`. */
export class SiteCertificate {
  readonly #plan: Service;
  readonly #domains: readonly string[];
  /** The names of the installed service. */
  readonly #former: readonly string[];
  readonly #say: Say;
  readonly #front: FrontChange | null;
  /** Where the authority will look. Null if no order is to be made. */
  #targets: readonly NamedAddress[] | null = null;
  /** Why there is no new certificate, if the service can go on with the one that it has. */
  #obstacle: string | null = null;

  /** `say` prints at once. */
  constructor(plan: Service, installed: Service | undefined, front: FrontChange | null, say: Say) {
    this.#front = front;
    [this.#plan, this.#domains, this.#former, this.#say] = [plan, domainsOf(plan), domainsOf(installed), say];
  }

  /** Checks all that needs no port, so that an owner learns of a mistake before stopping another server. */
  async prepare(): Promise<void> {
    // With a name too many, each renewal would fail once that name leads elsewhere.
    if (readOrderedNames(this.#plan.name).toSorted().join() === this.#domains.toSorted().join())
      return await this.#warnOfLostNames();
    await this.#attempt(async () => {
      const targets = await findAddresses(this.#domains, this.#former);
      await assertAccount();
      this.#targets = targets;
    });
  }

  /** All names share one certificate, and the authority renews it only if it reaches each of them. */
  async #warnOfLostNames(): Promise<void> {
    try {
      await findAddresses(this.#domains, this.#former);
    } catch (error) {
      if (!(error instanceof LimpetError)) throw error;
      for (const problem of String(error.detail.problem).split('\n'))
        this.#say(`warning: the certificate cannot be renewed for any name, because ${problem}`);
    }
  }

  /** A restored service has its certificate, but its name may still lead to the old machine. */
  async #attempt(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      const served = readValidNames(pairFileOf(this.#plan.name));
      const canGoOn = this.#domains.every((domain) => this.#former.includes(domain) && served.includes(domain));
      if (!canGoOn || !(error instanceof LimpetError)) throw error;
      this.#obstacle = String(error.detail.problem);
    }
  }

  /** Afterwards the service's user can read the certificate and its key. An undo leaves certbot's certificate. */
  async provide(account: Account, units: Units, changes: Changes): Promise<void> {
    const { name } = this.#plan;
    const challenges = join(webrootOf(name), challengePath);
    // An install that was killed may have left the link of `whileLending`.
    if (statOf(challenges)?.isSymbolicLink()) rmSync(challenges);
    for (const folder of [challenges, dirname(renewalHookOf(name))]) changes.makeFolder(folder);
    // The order itself may run the hook.
    restoreOnUndo(pairFileOf(name), changes);
    // Without a service on port 80, each renewal would fail.
    if (this.#former.length === 0) changes.onUndo(() => setAutorenew(name, false));
    const targets = this.#targets;
    if (targets !== null) await this.#attempt(() => this.#order(targets, units, changes));
    if (this.#obstacle !== null) {
      chownSync(pairFileOf(name), account.uid, 0);
      changes.say(`warning: ${name} serves the certificate that it has, but its renewal is not set up:`);
      for (const line of this.#obstacle.split('\n')) changes.say(`  ${line}`);
      changes.say(`  When you have fixed that, run: limpet service install --name ${name}`);
      return;
    }
    setAutorenew(name, true);
    // certbot does not always run its hooks for a first certificate, and exits with 0 if one fails.
    runProgram(['sh', '-c', formatRenewalHook(this.#plan)], { env: { RENEWED_LINEAGE: liveFolderOf(name) } });
    const advice = adviseTimer();
    if (advice !== null)
      changes.say(`warning: no timer will renew the certificate. Unless cron runs certbot renew, ${advice}`);
  }

  async #order(targets: readonly NamedAddress[], units: Units, changes: Changes): Promise<void> {
    const { name } = this.#plan;
    const order = async (): Promise<void> => {
      for (const warning of await probe(webrootOf(name), targets)) this.#say(warning);
      this.#say(`certbot orders a certificate for ${this.#domains.join(', ')}`);
      await orderCertificate(name, this.#domains);
    };
    const way = (await this.#front?.leadChallenges()) ?? { port: httpPort };
    if ('site' in way) await whileLending(webrootOf(name), webrootOf(way.site), order);
    else if (this.#former.length > 0 && (units.isActive || units.isAsleep)) await order();
    else {
      // A service that has the port so far does not serve the webroot there.
      if (addressesOfSocket(name).map(portOf).includes(way.port)) units.stop();
      await whileServing(webrootOf(name), way.port, order);
    }
    changes.leaveOnUndo(`certbot keeps the new certificate ${certNameOf(name)}, so the same names need no new order.`);
    const dropped = this.#former.filter((domain) => !this.#domains.includes(domain));
    if (dropped.length > 0)
      changes.leaveOnUndo(
        `warning: its renewal would leave out ${dropped.join(', ')}. To keep that, run: limpet service install --name ${name}`,
      );
  }
}

function restoreOnUndo(file: string, changes: Changes): void {
  const stat = statOf(file);
  const bytes = stat && readFileSync(file);
  changes.onUndo(() => {
    if (stat === undefined || bytes === undefined) return rmSync(file, { force: true });
    writeFileSync(`${file}.new`, bytes, { mode: 0o400, flush: true });
    chownSync(`${file}.new`, stat.uid, stat.gid);
    renameSync(`${file}.new`, file);
  });
}

/** For a service that no longer has port 80. Deletes no certificate, only the service's copy of one that certbot has. */
export function endRenewal(name: string, say: Say): void {
  const [certName, pair] = [certNameOf(name), pairFileOf(name)];
  if (existsSync(renewalFileOf(name))) {
    setAutorenew(name, false);
    rmSync(httpsFolderOf(name), { recursive: true, force: true });
    say(
      `the certificate ${certName} stays, but is no longer renewed. To remove it, run: certbot delete --cert-name ${certName}`,
    );
  } else if (existsSync(pair)) {
    chownSync(pair, 0, 0);
    chmodSync(pair, 0o400);
    say(`the certificate stays in ${pair}`);
  }
  for (const other of listHttpRenewals().filter(({ webroots }) => webroots.includes(webrootOf(name))))
    say(
      `warning: the certificate ${other.certName} was renewed through port 80 of ${name}: give it another way to renew`,
    );
}
