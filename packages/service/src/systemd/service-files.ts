import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { packageFiles } from '@limpet/cli-base/package-files';
import { formatRenewalHook, renewalHookOf } from '../https/certbot-files.ts';
import { domainsOf } from '../https/domains.ts';
import { systemPath } from '../machine/machine.ts';
import { sleepTargetOf } from '../machine/units.ts';
import {
  deployArguments,
  repositoryOf,
  type Service,
  sleeps,
  startArguments,
  userOf,
  workingFolderOf,
} from '../records/installed-services.ts';

/* The texts of a service's files. docs/limpet.service and docs/limpet.socket are made from them. */

/** A service, with what its units take from the settings. */
export interface ServicePlan extends Service {
  /** For the socket unit: the public port, and then the one that redirects. */
  readonly addresses: readonly string[];
  readonly stopSeconds: number;
  /** The file of the `limpet` that takes pushes. It is not that of a release, which may be older or broken. */
  readonly hookCommand: string;
}

export interface ServiceFile {
  readonly path: string;
  readonly text: string;
}

export const unitsFolder = '/etc/systemd/system';
export const frontName = 'limpet-front';
export const frontUnit = `${frontName}.service`;

/** `%` begins a specifier anywhere in a unit. */
const literal = (text: string): string => text.replaceAll('%', '%%');

/** JSON's escapes are among systemd's. */
const quoted = (word: string): string => literal(/^[\w@%+=:,./-]+$/.test(word) ? word : JSON.stringify(word));

/** In a command line, `$` begins a variable. */
export const commandLine = (words: readonly string[]): string => words.map(quoted).join(' ').split('$').join('$$');

const header = (name: string): string =>
  `# Written by limpet service install. Add your own settings with: systemctl edit ${name}`;

/** A supervisor that has ended in good order leaves no process table. */
const ifOrphans = '[ -e "$$LIMPET_RUN_DIR/processes.json" ] || exit 0';

/** systemd has the codes from 200 on for a program that it could not start. */
const ifNotRun =
  '[ ! -e "$$LIMPET_RUN_DIR/processes.json" ] || exit 0; case $$EXIT_STATUS in 2??) ;; 1) [ ! -e "$$1" ] || exit 0 ;; *) exit 0 ;; esac';

const ifNotifying = '[ "$$SERVICE_RESULT" != success ] && [ -e "$$LIMPET_RUN_DIR/notify-command.sh" ] || exit 0';

/** The exit code of a supervisor that has fallen asleep. */
export const sleepExitCode = 75;

/** What `--sleep-after` adds to the sections of the service's unit. */
const sleepLinesOf = ({ name }: ServicePlan) => ({
  unit: `Wants=${sleepTargetOf(name)}\n`,
  service: `# The site has fallen asleep. After any other good end, as by limpet stop, the port closes, unless a restart is under way.
SuccessExitStatus=${sleepExitCode}
ExecStopPost=-+/bin/sh -c '[ "$$EXIT_STATUS" = 0 ] || exit 0; PATH=${systemPath}; systemctl list-jobs %n | grep -qE " (stop|restart) " || systemctl --no-block --job-mode=fail stop %n'
`,
});

/** It has no process. Unlike `PartOf=` in the socket itself, it lets a restart keep the port open. */
const formatSleepTarget = ({ name }: ServicePlan): string => `${header(sleepTargetOf(name))}
[Unit]
Description=The port of ${name} stays open while it sleeps
Wants=${name}.socket
# Unlike the service's own exit, systemctl stop ends this unit, and so closes the port.
PartOf=${name}.service
`;

export const sleepTargetFileOf = (name: string): string => join(unitsFolder, sleepTargetOf(name));

/** All units that a service can have. */
export const unitFilesOf = (name: string): readonly string[] =>
  [`${name}.service`, `${name}.socket`, sleepTargetOf(name)].map((unit) => join(unitsFolder, unit));

export function formatServiceUnit(plan: ServicePlan): string {
  const { name, runDir, node, command } = plan;
  // Without the dashes, Node takes an --env-file for its own, and ends before Limpet can refuse the waiting requests.
  const limpet = (...words: readonly string[]): string => commandLine([node, '--', command, ...words]);
  const folder = workingFolderOf(plan);
  const hasOwnPath = !systemPath.split(':').includes(dirname(node));
  const variables = [
    'NODE_ENV=production',
    `LIMPET_RUN_DIR=${runDir}`,
    'LIMPET_KEEP_DEPLOY=true',
    `LIMPET_SERVICE_NAME=${name}`,
    `PWD=${folder}`,
    ...(hasOwnPath ? [`PATH=${dirname(node)}:${systemPath}`] : []),
  ];
  // At a shutdown, the front then stays until the site has finished its requests.
  const afterFront = plan.front === undefined ? '' : ` ${frontUnit}`;
  const sleep = sleeps(plan) ? sleepLinesOf(plan) : { unit: '', service: '' };
  return `${header(name)}
[Unit]
Description=${name}, on Limpet
Requires=${name}.socket
${sleep.unit}After=network.target ${name}.socket${afterFront}
# An app whose database is down at boot is started again until it serves.
StartLimitIntervalSec=0

[Service]
# The start is complete when the app serves. Limpet reports that through systemd-notify, a child process.
Type=notify
NotifyAccess=all
# The app may be migrating a database. To set a limit, give Limpet --ready-timeout.
TimeoutStartSec=infinity
# A system user, or a login that lingers: logind deletes the shared memory of others when they log out, and with it the session log.
User=${userOf(plan)}
RemoveIPC=no
StateDirectory=${name}
# Other users, such as those of other services, must not read the app's data.
StateDirectoryMode=0750
WorkingDirectory=${literal(folder)}
# With LIMPET_KEEP_DEPLOY a reboot does not undo the last deploy. PWD tells Limpet of links in the working directory.
Environment=${variables.map(quoted).join(' ')}
SyslogIdentifier=${name}
ExecStart=${limpet('start', ...startArguments(plan))}
ExecReload=${limpet('reload')}
# If you raise --stop-timeout, --drain-time or --kill-timeout in the configuration file, run limpet service install again.
TimeoutStopSec=${plan.stopSeconds}s

# When the supervisor alone dies, workers and balancers serve on, and the next one takes them over.
KillMode=process
Restart=on-failure
RestartForceExitStatus=SIGHUP
# Otherwise each start would make the socket blocking, also for the balancers that serve on.
NonBlocking=yes
# The pause after a failure is here and not in RestartSec, during which a stop would run no command.
ExecStopPost=/bin/sh -c '[ "$$SERVICE_RESULT" = success ] || sleep 1'
# If systemctl has asked for a stop or a restart, this ends the processes of a dead supervisor, and saves their sessions.
ExecStopPost=/bin/sh -c '${ifOrphans}; ! systemctl list-jobs %n | grep -qE " (stop|restart) " || exec "$$@"' - ${limpet('stop')}
# Limpet fails the waiting requests when its start fails. If Node or Limpet itself could not run, closing the port does that.
ExecStopPost=+/bin/sh -c '${ifNotRun}; PATH=${systemPath}; systemctl --job-mode=ignore-dependencies stop %N.socket' - ${commandLine([command])}
# With --notify, Limpet leaves a script that tells the owner if Node or Limpet itself cannot run.
ExecStopPost=-/bin/sh -c '${ifNotifying}; exec /bin/sh "$$LIMPET_RUN_DIR/notify-command.sh" "$$@"' - ${limpet('--version')}
${sleep.service}# One worker that the kernel ends for its memory is replaced; the others are not to be stopped for it.
OOMPolicy=continue

# Each connection of a client takes a file, and one more to its node.
LimitNOFILE=65536
NoNewPrivileges=yes
ProtectSystem=full

[Install]
WantedBy=multi-user.target
`;
}

export function formatSocketUnit(plan: ServicePlan): string {
  const { name, user = name, runDir, node, command, addresses } = plan;
  // A machine may be set up so that `::` takes only IPv6.
  const bothFamilies = domainsOf(plan).length > 0 ? 'BindIPv6Only=both\n' : '';
  return `${header(`${name}.socket`)}
[Unit]
Description=The port of ${name}, which stays open during a restart
# Otherwise the next request would undo systemctl stop.
StopWhenUnneeded=yes

[Socket]
${addresses.map((address) => `ListenStream=${literal(address)}`).join('\n')}
${bothFamilies}FreeBind=yes
# Clients wait here during a restart. The kernel lowers it to net.core.somaxconn.
Backlog=65535
# For a stop that comes just between two starts of the service, when its own ExecStopPost does not run.
User=${user}
Environment=${quoted(`LIMPET_RUN_DIR=${runDir}`)}
ExecStopPost=-/bin/sh -c '${ifOrphans}; exec "$$@"' - ${commandLine([node, command, 'stop'])}
`;
}

/** The manual's hook, for this app and this Node. */
export function formatHook(plan: ServicePlan): string {
  const { node, hookCommand, build, buildEnv = [], migration, test } = plan;
  const flags = test === undefined ? [] : [`--test=${test.command}`, `--test-timeout=${test.timeoutMs}ms`];
  if (build !== undefined) flags.push(`--build=${build}`);
  flags.push(...buildEnv.map((name) => `--build-env=${name}`));
  if (plan.skipsSubmodules) flags.push('--no-submodules');
  if (migration !== undefined) flags.push(`--migrate=${migration}`);
  const receive = formatCommand([node, '--', hookCommand, 'receive', ...flags, ...deployArguments(plan)]);
  return readFileSync(packageFiles.hook, 'utf8').replace(
    /^exec .*$/m,
    () => `PATH=${formatCommand([dirname(node)])}:$PATH\nexec ${receive}`,
  );
}

export const filesOf = (plan: ServicePlan): readonly ServiceFile[] => [
  { path: join(unitsFolder, `${plan.name}.service`), text: formatServiceUnit(plan) },
  { path: join(unitsFolder, `${plan.name}.socket`), text: formatSocketUnit(plan) },
  ...(sleeps(plan) ? [{ path: sleepTargetFileOf(plan.name), text: formatSleepTarget(plan) }] : []),
  ...(plan.hasReleases ? [{ path: join(repositoryOf(plan.name), 'hooks/pre-receive'), text: formatHook(plan) }] : []),
  ...(domainsOf(plan).length > 0 ? [{ path: renewalHookOf(plan.name), text: formatRenewalHook(plan) }] : []),
];
