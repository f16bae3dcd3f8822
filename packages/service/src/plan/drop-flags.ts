import { relative, resolve } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { domainsOf, withoutDomains } from '../https/domains.ts';
import { type InstalledService, type Service, stateFolderOf, userOf } from '../records/installed-services.ts';
import { sharedListOf } from '../releases/shared-files.ts';
import { chooseJobs } from './choose-jobs.ts';
import { namesApp } from './choose-place.ts';
import { pushStepFlags } from './choose-push-steps.ts';
import { isRepeatable, splitValues, wordsOfFlags } from './flag-lists.ts';

/* `--drop <flag>` and `--drop <flag>=<value>`. */

/** The command line without `--drop`, and the installed service without what is dropped. */
interface Remainder<Kept> {
  readonly call: Invocation;
  readonly kept: Kept;
}

const pathLists = { '--writable': 'writable', '--shared': 'shared' } as const;

/** Throws LIMPET_USAGE for a flag that the service does not have, or cannot lose. */
export function applyDrops(
  typed: Invocation,
  installed: InstalledService | undefined,
): Remainder<InstalledService | undefined> {
  const drops = [...new Set(typed.flags.get('--drop'))];
  if (installed === undefined) {
    if (drops.length === 0) return { call: typed, kept: installed };
    throw usageError('--drop changes an installed service: run the command in its folder, or name it with --service');
  }
  const { call, kept } = drops.reduce(applyDrop, { call: withoutFlag(typed, '--drop'), kept: installed });
  const dropped = call.flags.get('--drop-job');
  if (!namesApp(call) || dropped === undefined) return { call, kept };
  // A command line that names the app inherits no job, so there the jobs must leave the record.
  const jobs = chooseJobs(new Map([['--drop-job', dropped]]), kept.start.flags['--job'] ?? []);
  return { call: withoutFlag(call, '--drop-job'), kept: withValues(kept, '--job', jobs) };
}

function applyDrop({ call, kept }: Remainder<InstalledService>, text: string): Remainder<InstalledService> {
  const [name = '', value] = text.replace(/^--/, '').split(/=(.*)/s);
  const flag = `--${name}`;
  const refuse = (why: string) => usageError(`${formatCommand(['--drop', text])} ${why}`);
  const typedAs = (other: string, values: readonly string[]) => ({
    call: { ...call, flags: new Map([...call.flags, [other, [...(call.flags.get(other) ?? []), ...values]]]) },
    kept,
  });
  const without = (values: readonly string[], dropped = value): readonly string[] => {
    if (values.length === 0) throw refuse(`finds no ${flag}: ${describeFlags(kept)}`);
    if (dropped !== undefined && !values.includes(dropped))
      throw refuse(`finds no such value: the service has ${formatFlag(flag, values)}`);
    return values.filter((one) => dropped !== undefined && one !== dropped);
  };

  if (flag === '--git' || flag === '--name')
    throw refuse('is not possible: run limpet service uninstall, and install the app under another --name');
  if (flag === '--test-timeout') throw refuse('is not possible: set another --test-timeout, or use --drop test');
  if (pushStepFlags.includes(`--no-${name}`)) return typedAs(`--no-${name}`, ['']);
  if (flag === '--app-dir') return typedAs(flag, ['.']);
  if (flag === '--job' && value !== undefined) return typedAs('--drop-job', [value]);
  if (flag === '--domain' && domainsOf(kept).length > 0)
    return typedAs('--drop-domain', value === undefined ? domainsOf(kept) : [value]);
  if (flag === '--redirect-from' && domainsOf(kept).length > 0)
    throw refuse('is ambiguous: pass the name to --domain to serve it, or to --drop-domain to remove it');
  if (flag === '--user' && kept.user !== undefined) {
    without([kept.user]);
    return typedAs('--user', [kept.name]);
  }
  if (flag === '--writable' || flag === '--shared') {
    const path = value && relative(kept.folder, resolve(kept.folder, value));
    return { call, kept: { ...kept, [pathLists[flag]]: without(kept[pathLists[flag]] ?? [], path) } };
  }
  // A flag without a value shows that the command line changes the hook.
  if (flag === '--build-env')
    return { ...typedAs(flag, []), kept: { ...kept, buildEnv: without(kept.buildEnv ?? []) } };
  if (flag === '--no-submodules' && kept.skipsSubmodules)
    return { ...typedAs(flag, []), kept: { ...kept, skipsSubmodules: false } };
  if (flag === '--before-backup' && kept.beforeBackup !== undefined) {
    const { beforeBackup, ...others } = kept;
    without([beforeBackup]);
    return { call, kept: others };
  }
  const own = ownersFlagsOf(kept)[flag];
  if (own === undefined && flag in kept.start.flags)
    throw refuse(`is not possible, because ${kept.chosenFlags?.includes(flag) ? 'the install' : '--domain'} sets it`);
  return { call, kept: withValues(kept, flag, without(splitValues(flag, own))) };
}

const withoutFlag = (call: Invocation, flag: string): Invocation => ({
  ...call,
  flags: new Map([...call.flags].filter(([one]) => one !== flag)),
});

function withValues(service: InstalledService, flag: string, values: readonly string[]): InstalledService {
  const flags = Object.entries({ ...service.start.flags, [flag]: values }).filter(([, all]) => all.length > 0);
  return { ...service, start: { ...service.start, flags: Object.fromEntries(flags) } };
}

/** The flags of `limpet start` that the owner has typed, as opposed to those of `--domain` and the ports that an install has chosen. */
function ownersFlagsOf(service: Service): Service['start']['flags'] {
  const { flags } = service.start;
  const plain = domainsOf(service).length > 0 ? withoutDomains(flags) : flags;
  const isTyped = (flag: string, values: readonly string[]): boolean =>
    flag in plain || flag === '--tls-ciphers' || (flag === '--http2' && values[0] !== 'true');
  return Object.fromEntries(
    Object.entries(flags).filter(([flag, values]) => isTyped(flag, values) && !service.chosenFlags?.includes(flag)),
  );
}

const formatFlag = (flag: string, values: readonly string[]): string =>
  formatCommand(wordsOfFlags(new Map([[flag, values]])));

function describeFlags(service: Service): string {
  const lists = Object.entries(pathLists).flatMap(([flag, field]) => (service[field]?.length ? flag : []));
  const flags = [
    ...Object.keys(ownersFlagsOf(service)),
    ...lists,
    ...(service.beforeBackup ? ['--before-backup'] : []),
    ...(service.buildEnv ? ['--build-env'] : []),
    ...(service.skipsSubmodules ? ['--no-submodules'] : []),
  ];
  return `the service has ${flags.join(', ') || 'no flag to drop'}`;
}

/** What an install prints about the flags and values that the service no longer has. `describeJobs` names the jobs. */
export function describeDropped(installed: Service, plan: Service): readonly string[] {
  const flags = Object.entries(ownersFlagsOf(installed)).flatMap(([flag, values]) => {
    const present = plan.start.flags[flag];
    if (flag === '--job' || (present !== undefined && !isRepeatable(flag))) return [];
    const gone = splitValues(flag, values).filter((value) => !splitValues(flag, present).includes(value));
    return gone.length === 0 ? [] : `  this has removed ${formatFlag(flag, gone)}`;
  });
  const paths = Object.entries(pathLists).flatMap(([flag, field]) =>
    (installed[field] ?? [])
      .filter((path) => !plan[field]?.includes(path))
      .map((path) => `  this has removed ${formatFlag(flag, [path])}. ${describeRemains(plan, path)}`),
  );
  const variables = (installed.buildEnv ?? [])
    .filter((name) => !plan.buildEnv?.includes(name))
    .map((name) => `  this has removed --build-env ${name}`);
  const submodules = installed.skipsSubmodules && !plan.skipsSubmodules ? ['  this has removed --no-submodules'] : [];
  const dump = installed.beforeBackup && !plan.beforeBackup ? ['  this has removed --before-backup'] : [];
  return [...flags, ...paths, ...variables, ...submodules, ...dump];
}

const describeRemains = (plan: Service, path: string): string =>
  plan.hasReleases
    ? `Its data stays where it is, and the releases share it as long as ${sharedListOf(stateFolderOf(plan.name))} lists ${path}`
    : `Its data stays where it is, and the user ${userOf(plan)} can write it until you change its owner`;
