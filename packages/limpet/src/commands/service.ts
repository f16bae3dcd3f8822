import { commonOptions, optionNames, refuseProblems, type Settings } from '@limpet/config';
import { type Command, flag, type Invocation, usageError } from '../command-line/command.ts';
import { installService, uninstallService } from '../service/install.ts';
import { readServices, stateFolderOf } from '../service/installed-services.ts';
import { assertSystemd, serviceError } from '../service/machine.ts';
import { findInstalled, planService } from '../service/plan-service.ts';
import { filesOf, repositoryOf, type ServicePlan } from '../service/service-files.ts';

export const service: Command = {
  name: 'service',
  usage: 'service install [<file or command>] [options] | service uninstall',
  summary: 'installs the app as a service of systemd, or removes that',
  about:
    "Run it as root in the app's folder. install makes a user, a folder for the data, a unit and a socket, starts the service and waits until it serves. It takes the options of limpet start. Without a file, it adds options to the installed service. It overwrites no file that you have changed. Afterwards, limpet commands find the service from any folder. uninstall stops the service and removes the units, and leaves the user and the data.",
  words: [1, Number.POSITIVE_INFINITY],
  wordName: 'install or uninstall',
  options: optionNames,
  commonOptions,
  flags: [
    flag('--name <name>', "Name of the service and its user. Default: that of the app's folder."),
    flag('--git', 'Also makes release folders, and a git repository that deploys each push to main.'),
    flag('--print', 'Prints the files instead of changing anything.'),
  ],
  examples: [
    ['limpet service install app.js --trust-proxy loopback', 'behind Caddy or nginx on this machine'],
    ['limpet service install --git', 'lets the installed service take pushes'],
    ['limpet service uninstall', 'the sessions stay, for the next install'],
  ],
  async run({ words: [verb, ...words], ...others }) {
    const call = { ...others, words };
    if (verb === 'install') await install(call);
    else if (verb === 'uninstall') uninstall(call);
    else throw usageError(`"${verb}" is not a command of limpet service: use install or uninstall`);
    return 0;
  },
};

async function install(call: Invocation): Promise<void> {
  const { screen, flags, environment } = call;
  if (!flags.has('--print')) assertSystemd();
  const installed = findInstalled(call, readServices());
  const { plan, settings } = await planService(call, installed);
  if (flags.has('--print')) {
    const lines = filesOf(plan).flatMap(({ path, text }) => [`==> ${path} <==`, ...text.split('\n')]);
    for (const line of lines) screen.raw(line);
    return;
  }
  for (const name of Object.keys(environment).filter((one) => one.startsWith('LIMPET_')))
    screen.out(`warning: the service does not get ${name} from this shell: use a flag or the configuration file`);
  installService(plan, installed, screen.out);
  screen.out(`${plan.name} serves on ${plan.addresses[0]}, and starts at boot`);
  for (const line of formatNextSteps(plan, settings)) screen.raw(line);
}

function formatNextSteps({ name, hasReleases, addresses: [address = ''] }: ServicePlan, settings: Settings): string[] {
  const steps = [`  see    limpet status   ·   journalctl -u ${name}`];
  if (hasReleases)
    return [
      ...steps,
      `  next   put your public SSH key into ${stateFolderOf(name)}/.ssh/authorized_keys, and on your machine run:`,
      `         git push ${name}@<this host>:${repositoryOf(name)} main`,
    ];
  if (!/^(?:127\.|\[::1\])/.test(address) || settings.tlsCert.length > 0) return steps;
  const trust =
    settings.trustProxy.length === 0 ? ['         and run: limpet service install --trust-proxy loopback'] : [];
  return [...steps, `  next   for TLS, put Caddy in front of ${address}, as in Limpet's docs/production.md`, ...trust];
}

function uninstall(call: Invocation): void {
  const extra = [...call.words, ...call.rest, ...call.flags.keys()].filter((word) => word !== '--name');
  refuseProblems([...call.problems, ...extra.map((word) => `limpet service uninstall takes only --name, not ${word}`)]);
  assertSystemd();
  const installed = findInstalled(call, readServices());
  if (installed === undefined) throw serviceError('limpet service install has made no such service on this machine');
  const { name, runDir } = installed;
  uninstallService(installed, call.screen.out);
  call.screen.out(`${name} is stopped and uninstalled. Its user stays, and so do its sessions in ${runDir}`);
}
