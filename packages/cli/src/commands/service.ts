import { testTimeoutFlag } from '@limpet/cli-base/deploy-test/test-runner';
import { type Command, flag, type Invocation, rare, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { commonOptions, optionNames, refuseProblems, type Settings } from '@limpet/config';
import { httpPort } from '@limpet/core';
import {
  type Account,
  adviseUpgrade,
  assertSystemd,
  describeOwnFiles,
  filesOf,
  findKeysFile,
  findUpgradeWarnings,
  frontUnit,
  listHttpRenewals,
  lockServices,
  namesOf,
  readServices,
  repositoryOf,
  type ServicePlan,
  serviceError,
  warnOfBlockedRenewals,
} from '@limpet/service';
import {
  describeDropped,
  describeJobs,
  enterAppDir,
  findInstalled,
  installService,
  listBackupPaths,
  planService,
  uninstallService,
} from '@limpet/service/install';
import { formatSleep, warnOfSleep } from '../output/format-sleep.ts';

export const service: Command = {
  name: 'service',
  usage: 'service install [<file or command>] [options] | service uninstall',
  summary: 'installs the app as a systemd service, or uninstalls it',
  about:
    "Run it as root in the app's folder. install creates a user, a data folder and the units, and starts the service. If that fails, it undoes its changes. It takes the options of limpet start; without a file, it adds them to the installed service. It never overwrites a file that you have edited. uninstall stops the service and removes the units, but keeps the user and data.",
  words: [1, Number.POSITIVE_INFINITY],
  wordName: 'install or uninstall',
  options: optionNames,
  // A service rarely needs these, and with them the help would not fit the screen.
  commonOptions: commonOptions.filter((name) => !['watch', 'upstream', 'store', 'host', 'config'].includes(name)),
  flags: [
    flag('--name <name>', "Name of the service and its user. Default: that of the app's folder."),
    flag(
      '--domain <name>',
      'Serves HTTPS under this host name; may be repeated. Its certificate comes from certbot, which also renews it. Several such services share ports 443 and 80 through HAProxy. Later installs remember the name.',
      'values',
    ),
    flag(
      '--drop <flag>',
      "Removes a flag from the service; may be repeated. With a value, as in --drop writable=uploads, it removes only that value. It moves no data. If you name the app's file again, you must repeat or drop each of the service's flags.",
      'flags',
    ),
    flag(
      '--drop-domain <name>',
      'Removes a name from --domain or --redirect-from. Removing the last name turns off HTTPS.',
      'values',
    ),
    flag(
      '--drop-job <job>',
      'Removes a job, by its name or its line. A --job with a name is added, or replaces the job of that name.',
      'values',
    ),
    flag('--git', 'Deploys each push to main. Limpet creates a git repository and release folders for this.'),
    flag(
      '--app-dir <path>',
      "With --git: the app's folder in the repository. Use . for its top. Without this flag, the first install with --git takes the path from the git checkout in which it runs.",
    ),
    flag(
      '--writable <path>',
      "Lets the app write this path; may be repeated. It is a folder or file in the app's folder.",
      'values',
    ),
    flag(
      '--shared <path>',
      'With --git: one more path that all releases share. It is a folder or file, and the flag may be repeated.',
      'values',
    ),
    flag(
      '--build <command>',
      'With --git: the command that builds each push. It replaces the install of dependencies and the build script, and runs in the new release.',
    ),
    rare(flag('--no-build', 'Removes the --build command.')),
    flag(
      '--build-env <name>',
      'With --git: passes this variable to the build. The step that installs dependencies gets it too, and the flag may be repeated. With all, the build gets every variable of the app. By default, it gets NODE_ENV, the variables of tools, and public ones such as VITE_*.',
      'values',
    ),
    rare(flag('--no-submodules', 'With --git: leaves submodules empty, instead of fetching them at each push.')),
    flag(
      '--test <command>',
      'With --git: the test that each push has to pass. It runs as with limpet deploy --test, but in the new release and as the user of the service.',
    ),
    testTimeoutFlag,
    rare(flag('--no-test', 'Removes the --test command.')),
    flag(
      '--migrate <command>',
      'With --git: the migration that each push runs. It runs as with limpet run, but in the new release, before the test.',
    ),
    rare(flag('--no-migrate', 'Removes the --migrate command.')),
    rare(
      flag(
        '--before-backup <command>',
        'Adds a dump to each backup. The command runs as with limpet run, and must write its files into $DUMP_DIR.',
      ),
    ),
    flag('--user <login>', "Runs the service as this existing user. It gets that user's home and Node."),
    flag('--print', 'Prints the files instead of changing anything.'),
  ],
  examples: [
    ['limpet service install app.js --nodes 4 --domain shop.example', 'a site with HTTPS, whose data is in a database'],
    ['limpet service install app.js --trust-proxy loopback', 'behind Caddy or nginx on this machine'],
    ['limpet service install --writable uploads --writable app.db', 'lets the app save uploads and use SQLite'],
    ['limpet service install --git', 'lets you deploy the installed service with git push'],
    ['limpet service uninstall', 'keeps the sessions for the next install'],
  ],
  async run({ words: [verb, ...words], ...others }) {
    const call = { ...others, words };
    if (verb === 'install') await install(enterAppDir(call));
    else if (verb === 'uninstall') await uninstall(call);
    else throw usageError(`"${verb}" is not a command of limpet service: use install or uninstall`);
    return 0;
  },
};

async function install(call: Invocation): Promise<void> {
  const { screen, flags, environment } = call;
  if (!flags.has('--print')) beginChange(call);
  const installed = findInstalled(call, readServices());
  const request = await planService(call, installed);
  const { plan, settings } = request;
  if (flags.has('--print')) {
    const lines = filesOf(plan).flatMap(({ path, text }) => [`==> ${path} <==`, ...text.split('\n')]);
    for (const line of lines) screen.raw(line);
    return;
  }
  for (const name of Object.keys(environment).filter((one) => one.startsWith('LIMPET_')))
    screen.out(`warning: the service does not get ${name} from this shell: use a flag or the configuration file`);
  // certbot may ask a question on the terminal.
  screen.progress(null);
  const { account, file, node, sleep } = await installService(request, installed, screen.out);
  if (settings.redirectPort === httpPort)
    for (const line of warnOfBlockedRenewals(plan.name, settings.acmeWebroot, listHttpRenewals())) screen.out(line);
  const { domains, redirected } = namesOf(plan);
  const urls = domains.filter((domain) => !redirected.includes(domain)).map((domain) => `https://${domain}/`);
  screen.out(`${plan.name} serves on ${urls.join(' and ') || plan.addresses[0]}, and starts at boot`);
  screen.raw(
    `  runs   ${file ?? (settings.static.length > 0 ? 'its files' : 'its pools')} with ${node}, as the user ${account.name}`,
  );
  if (redirected.length > 0) screen.raw(`  names  ${redirected.join(' and ')} redirected to ${urls[0]}`);
  if (plan.front !== undefined)
    screen.raw(`  front  ${frontUnit} passes its connections to ${plan.addresses.join(' and ')}`);
  const chosen = plan.chosenFlags?.map((one) => `${one} ${plan.start.flags[one]}`).join(' and ');
  if (chosen !== undefined) screen.raw(`  ports  ${chosen}, chosen because another service had the default`);
  for (const line of describeJobs(settings.job, installed?.start.flags['--job'] ?? [])) screen.raw(line);
  for (const line of sleep ? [formatSleep(sleep), ...warnOfSleep(sleep, true)] : []) screen.raw(`  sleep  ${line}`);
  for (const line of installed === undefined ? [] : describeDropped(installed, plan)) screen.raw(line);
  if (plan.appDir !== undefined)
    screen.raw(`  deploys the folder ${plan.appDir} of each push. If you push only that folder, use --app-dir .`);
  if (plan.build !== undefined) screen.raw(`  builds each push with: ${plan.build}`);
  if (plan.buildEnv !== undefined) screen.raw(`  passes to each build: ${plan.buildEnv.join(', ')}`);
  if (installed?.build !== undefined && installed.build !== plan.build)
    screen.raw(`  this has removed the build command ${installed.build}`);
  if (plan.migration !== undefined) screen.raw(`  migrates at each push with: ${plan.migration}`);
  if (installed?.migration !== undefined && installed.migration !== plan.migration)
    screen.raw(`  this has removed the migration ${installed.migration}`);
  if (plan.test !== undefined) screen.raw(`  tests  each push with: ${plan.test.command}`);
  const formerTest = installed?.test?.command;
  if (formerTest !== undefined && plan.test === undefined) screen.raw(`  this has removed the test ${formerTest}`);
  if (formerTest !== undefined && plan.test !== undefined && plan.test.command !== formerTest)
    screen.raw(`  warning: this replaces the test ${formerTest}. To run both, join them with &&`);
  if (plan.beforeBackup !== undefined) screen.raw(`  dumps  before each backup with: ${plan.beforeBackup}`);
  screen.raw(`  backup ${formatCommand(listBackupPaths(request))}`);
  for (const line of formatNextSteps(plan, settings, account)) screen.raw(line);
  // The install has just chosen the service's Node, so only Limpet can be behind.
  const advise: typeof adviseUpgrade = (facts) =>
    adviseUpgrade({ ...facts, running: { ...facts.running, node: null } });
  for (const line of await findUpgradeWarnings(plan.runDir, advise, account)) screen.out(line);
}

function beginChange({ screen }: Invocation): void {
  assertSystemd();
  lockServices(screen.out);
}

function formatNextSteps(
  { name, hasReleases, addresses: [address = ''] }: ServicePlan,
  settings: Settings,
  account: Account,
): string[] {
  const steps = [`  see    limpet status   ·   journalctl -u ${name}`];
  if (hasReleases)
    return [
      ...steps,
      `  next   put your public SSH key into ${findKeysFile(account)}, and on your machine run:`,
      `         git push ${account.name}@<this host>:${repositoryOf(name)} main`,
    ];
  if (!/^(?:127\.|\[::1\])/.test(address) || settings.tlsCert.length > 0) return steps;
  const proxy = `put Caddy in front of ${address}, as in Limpet's docs/reverse-proxy.md`;
  if (settings.trustProxy.length > 0) return [...steps, `  next   for TLS, ${proxy}`];
  return [
    ...steps,
    '  next   for HTTPS, run: limpet service install --domain <host name>',
    `         or ${proxy}, and run: limpet service install --trust-proxy loopback`,
  ];
}

async function uninstall(call: Invocation): Promise<void> {
  const extra = [...call.words, ...call.rest, ...call.flags.keys()].filter(
    (word) => word !== '--name' && word !== '--service',
  );
  refuseProblems([
    ...call.problems,
    ...extra.map((word) => `limpet service uninstall takes only --service, not ${word}`),
  ]);
  beginChange(call);
  const installed = findInstalled(call, readServices());
  if (installed === undefined)
    throw serviceError(
      'limpet service install has not created such a service on this machine: name one with --service',
    );
  const { name, runDir } = installed;
  await uninstallService(installed, call.screen.out);
  call.screen.out(`${name} is stopped and uninstalled. Its user stays, and so do its sessions in ${runDir}`);
  for (const line of describeOwnFiles(installed)) call.screen.out(line);
}
