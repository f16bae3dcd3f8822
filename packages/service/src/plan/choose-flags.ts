import { isDeepStrictEqual } from 'node:util';
import { type Invocation, serviceFlag, usageError } from '@limpet/cli-base/line/command';
import { planInnerPorts } from '../front/sites.ts';
import { chooseDomains, chooseStartFlags, domainsOf, namesOf } from '../https/domains.ts';
import { hasIpv6 } from '../machine/machine.ts';
import type { InstalledService, Service } from '../records/installed-services.ts';
import { chooseJobs } from './choose-jobs.ts';
import { pushStepFlags } from './choose-push-steps.ts';

/* The flags of `limpet start` in the service's unit. */

export type StartFlags = Service['start']['flags'];

/** The flags of the install itself, which `limpet start` does not get as they were typed. */
const ownFlags: readonly string[] = [
  '--name',
  serviceFlag.flag,
  '--git',
  '--app-dir',
  '--print',
  '--user',
  '--shared',
  '--writable',
  '--domain',
  '--drop-domain',
  '--job',
  '--drop-job',
  '--before-backup',
  ...pushStepFlags,
];

interface AskedFlags {
  readonly flags: StartFlags;
  readonly isBehindFront: boolean;
  /** The flags of the installed service that `flags` lacks or changes, apart from those that `--domain` sets. */
  readonly notInherited: StartFlags;
}

/** `former` is the installed service, if the command line only changes its options. */
export async function chooseFlags(
  call: Invocation,
  name: string,
  installed: InstalledService | undefined,
  former: Service | undefined,
): Promise<AskedFlags> {
  const { domains, redirected } = chooseDomains(call.flags, namesOf(installed));
  const inner = domains.length === 0 ? undefined : await planInnerPorts(name, installed);
  const sources = { name, domains, redirected, inner, hadDomains: domainsOf(installed).length > 0, hasIpv6: hasIpv6() };
  const given = Object.fromEntries([...call.flags].filter(([flag]) => !ownFlags.includes(flag)));
  const flags = chooseStartFlags({ ...sources, kept: keepFlags(call.flags, former), given });
  const before = chooseStartFlags({ ...sources, kept: keepFlags(new Map(), installed), given: {} });
  const differing = Object.entries(before).filter(([flag, values]) => !isDeepStrictEqual(values, flags[flag]));
  return { flags, isBehindFront: inner !== undefined, notInherited: Object.fromEntries(differing) };
}

/** The flags of `former`, with the jobs that the command line adds or removes. */
function keepFlags(flags: Invocation['flags'], former: Service | undefined): StartFlags {
  const jobs = chooseJobs(flags, former?.start.flags['--job'] ?? []);
  const kept = { ...former?.start.flags };
  if (flags.has('--job') || flags.has('--drop-job')) kept['--job'] = jobs;
  return Object.fromEntries(
    Object.entries(kept).filter(([flag, values]) => values.length > 0 && !former?.chosenFlags?.includes(flag)),
  );
}

export function assertNoPassword(flags: StartFlags): void {
  if (/:\/\/[^/]*@|password=/i.test(flags['--store']?.[0] ?? ''))
    throw usageError('every user can read a unit: put the password of --store into the configuration file');
}
