import { dirname } from 'node:path';
import { printable, release } from '@limpet/core';
import type { RuntimeVersions } from '@limpet/supervisor';
import { isNewer, versionOf } from '../copies/global-install.ts';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { type Account, asUser, findNode, systemPath } from '../machine/machine.ts';
import { readServices, type Service } from '../records/installed-services.ts';

/* A cluster keeps the Limpet and the Node with which it has started. This says which step of an upgrade is still missing. */

export interface UpgradeFacts {
  readonly running: RuntimeVersions;
  readonly command: RuntimeVersions;
  /** Absent for a cluster that is no service. */
  readonly service?: Pick<Service, 'name' | 'folder' | 'hasReleases'> & {
    /** The version that its next start will run. */
    readonly limpet: string;
    /** Its unit names another program file of Node than the one that runs the command. */
    readonly hasOtherNode: boolean;
    /** Its app has no Limpet of its own. */
    readonly usesMachineLimpet?: boolean;
  };
}

/** What a service lacks that no upgrade or restart would bring. An older command needs no step, because the service's own Limpet does its work. */
export function adviseInstall({ running, command, service }: UpgradeFacts): string | null {
  if (service === undefined) return null;
  const { name, folder } = service;
  if (isNewer(command.limpet, service.limpet)) {
    const versions = `${name} runs Limpet ${running.limpet}, and this command is ${command.limpet}`;
    if (service.usesMachineLimpet) return `${versions}. Run: limpet upgrade`;
    const step = service.hasReleases
      ? 'Its Limpet comes with each push: install the new tarball in your repository, commit and push that'
      : `Install the new tarball in ${folder}`;
    return `${versions}. ${step}, and then run: limpet upgrade`;
  }
  return service.hasOtherNode && isNewer(command.node, running.node)
    ? `${name} runs Node ${running.node}, and this command runs Node ${command.node}. To run the service with this Node, run in ${folder}: ${service.usesMachineLimpet ? '' : 'npx '}limpet service install`
    : null;
}

/** What an upgrade, or a stop and a start, would change. */
function adviseNewProcesses({ running, command, service }: UpgradeFacts): string | null {
  const changes = [
    { what: 'Limpet', from: running.limpet, to: service?.limpet ?? command.limpet },
    { what: 'Node', from: running.node, to: service?.hasOtherNode ? null : command.node },
  ].filter(({ from, to }) => from !== null && to !== null && from !== to);
  if (changes.length === 0) return null;
  const list = (side: 'from' | 'to'): string => changes.map((one) => `${one.what} ${one[side]}`).join(' and ');
  return service === undefined
    ? `the cluster runs ${list('from')}, and this command runs ${list('to')}. limpet restart does not change that: stop the cluster, and start it again (docs/upgrades.md)`
    : `${service.name} still runs ${list('from')}. To change to ${list('to')}, run: limpet upgrade`;
}

export const adviseUpgrade = (facts: UpgradeFacts): string | null => adviseInstall(facts) ?? adviseNewProcesses(facts);

/** Returns the warning of `advise` for the cluster in `runDir`, or no line. Root reads a service's files as its `account`. */
export async function findUpgradeWarnings(
  runDir: string,
  advise = adviseUpgrade,
  account: Account | null = null,
): Promise<readonly string[]> {
  // It is imported late, so that help and usage errors do not load it.
  const { findRunningVersions } = await import('@limpet/supervisor');
  const installed = readServices().find((one) => one.runDir === runDir);
  const hasOtherNode = installed !== undefined && findNode() !== installed.node;
  // An install does not put the system's Node in place of a login's own, because sudo has chosen that one.
  const isKept = hasOtherNode && installed.user !== undefined && systemPath.split(':').includes(dirname(findNode()));
  const command = { limpet: release.version, node: isKept ? null : process.versions.node };
  try {
    const [advice] = asUser(account, () => {
      const service = installed && {
        ...installed,
        hasOtherNode,
        usesMachineLimpet: usesMachineLimpet(installed),
        limpet: versionOf(installed.command),
      };
      return findRunningVersions(runDir).flatMap(
        (running) => advise({ running, command, ...(service && { service }) }) ?? [],
      );
    });
    return advice === undefined ? [] : [`warning: ${printable(advice)}`];
  } catch {
    // A file that is missing, or closed to this user, must not fail the command for the sake of a warning.
    return [];
  }
}
