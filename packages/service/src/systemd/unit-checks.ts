import { readFileSync } from 'node:fs';
import { parseEnv } from 'node:util';
import { attempt } from '@limpet/core';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { tryProgram } from '../machine/machine.ts';
import type { Service } from '../records/installed-services.ts';

/* What an owner may have added to the unit, and `limpet upgrade` has to find before it ends the supervisor. The service's user checks it. */

/** The command for an upgrade that cannot be a reattachment. A plain restart would keep a service's copy of the machine's Limpet. */
export const formatUpgradeByRestart = (service: Service): string =>
  usesMachineLimpet(service)
    ? `limpet upgrade --restart --service ${service.name}`
    : `systemctl restart ${service.name}`;

/** systemd deletes such a /tmp when the supervisor ends, also for the workers that serve on. `mounts`: the supervisor's mountinfo. */
export const hasPrivateTmp = (mounts: string): boolean => /^\S+ \S+ \S+ \S*\/systemd-private-\S+ \/tmp /m.test(mounts);

/** A word of `systemctl show`, which quotes as a shell does. */
const wordPattern = /"(?:[^"\\]|\\.)*"|\S+/g;

/**
 * The NODE_OPTIONS of a unit's next start. `shown`: its Environment and EnvironmentFiles as `systemctl show` prints them. `running`: the
 * present value, which stands in for that of a file that only root may read.
 */
export function findNodeOptions(shown: string, running: string, read: (file: string) => string): string {
  let options = '';
  for (const word of /^Environment=(.*)$/m.exec(shown)?.[1]?.match(wordPattern) ?? []) {
    const assignment = word.startsWith('"') ? word.slice(1, -1).replace(/\\(.)/g, '$1') : word;
    options = /^NODE_OPTIONS=(.*)$/.exec(assignment)?.[1] ?? options;
  }
  for (const [, file = ''] of shown.matchAll(/^EnvironmentFiles=(.*) \(ignore_errors=\w+\)$/gm)) {
    try {
      options = parseEnv(read(file)).NODE_OPTIONS ?? options;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') options = running;
    }
  }
  return options;
}

/** Why the next supervisor could not take the running one's place, or null. `process.env` has the variables of the running one. */
export function findUnitObstacle(service: Service, supervisorPid: number, isRestart: boolean): string | null {
  const { name } = service;
  if (!isRestart && hasPrivateTmp(attempt(() => readFileSync(`/proc/${supervisorPid}/mountinfo`, 'utf8'), '')))
    return `${name} has PrivateTmp, so systemd would delete /tmp under the workers that serve. Run: ${formatUpgradeByRestart(service)}`;
  const running = process.env.NODE_OPTIONS ?? '';
  const shown = tryProgram(['systemctl', 'show', '-p', 'Environment', '-p', 'EnvironmentFiles', `${name}.service`]);
  const options = shown.isOk ? findNodeOptions(shown.output, running, (file) => readFileSync(file, 'utf8')) : running;
  if (options === '') return null;
  const env = { ...process.env, NODE_OPTIONS: options };
  const started = tryProgram([process.execPath, '-e', 'process.exit()'], { cwd: process.cwd(), env });
  if (started.isOk) return null;
  return `Node ${process.versions.node} does not start with the NODE_OPTIONS of ${name}:\n${started.output}\nChange them with: systemctl edit ${name}`;
}
