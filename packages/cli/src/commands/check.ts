import { resolveApp } from '@limpet/cli-base/app/app-command';
import { type Command, flag, jsonFlag, withAppOfFile } from '@limpet/cli-base/line/command';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import {
  commonOptions,
  findAppProblems,
  findUnusedFlags,
  loadSettings,
  type NestedValue,
  optionNames,
  planPools,
  poolOptionNames,
  type ResolvedOptions,
  refuseProblems,
  type Settings,
  tlsPairs,
} from '@limpet/config';
import { adviseOnCertbotFiles } from '@limpet/service';
import { describeReleaseConfig, findReleaseService } from '../output/release-settings.ts';
import { chooseInstallation, ownInstallation } from '../start/installation.ts';
import { findStartProblems } from '../start/plan-start.ts';
import { checkStatic } from '../start/plan-static.ts';

export const check: Command = {
  name: 'check',
  usage: 'check [file] [options]',
  summary: 'checks the settings, and prints those that you have set',
  about:
    'Reads flags, environment, configuration file, certificates, keys and secrets as limpet start would, and reports every problem. Prints the settings that you have set, and where each one comes from. Starts nothing, and does not ask a running cluster, whose settings may differ. If you name a file or command for the app, it is checked too.',
  words: [0, Number.POSITIVE_INFINITY],
  wordName: 'a file',
  options: optionNames,
  commonOptions,
  flags: [flag('--all', 'Also prints the options that have their default value.'), jsonFlag],
  examples: [
    ['limpet check', 'the settings of this folder'],
    ['limpet check app.mjs --nodes auto --json', 'all settings that limpet start would use with these flags, as JSON'],
  ],
  async run(typed) {
    const resolved = await loadSettings(typed);
    const { settings, origins, file } = resolved;
    const call = withAppOfFile(typed, file);
    if (call.words[0] !== undefined)
      refuseProblems([...findAppProblems(settings), ...findUnusedFlags(settings, origins, true)]);
    const app = call.words[0] === undefined ? null : resolveApp(call, settings);
    const notice = app === null || settings.asIs ? null : chooseInstallation(app.file, ownInstallation()).notice;
    for (const advice of adviseOnCertbotFiles(settings)) call.screen.err(advice);
    refuseProblems(await findStartProblems(resolved));
    const { problems, withheld } = await checkStatic({ settings, app, configFile: file?.path ?? null }, call);
    for (const line of [...withheld, ...problems]) call.screen.err(line);
    // A start would only warn of these problems, so the settings are still printed.
    const exitCode = problems.length > 0 ? 1 : 0;
    for (const note of resolved.notes) call.screen.err(note);
    const { findCertificateWarnings } = await import('@limpet/supervisor');
    for (const warning of findCertificateWarnings(tlsPairs(settings))) call.screen.err(`warning: ${warning}`);
    if (call.flags.has('--json')) {
      const found = { app: app?.file ?? null, configFile: file?.path ?? null, pools: planPools(settings) };
      call.screen.out(JSON.stringify({ ...found, settings, origins, problems, withheld }));
      return exitCode;
    }
    if (app !== null) call.screen.out(`app  ${app.command ?? app.file}`);
    const service = findReleaseService(typed.folder);
    if (file !== null || service !== undefined)
      call.screen.out(`configuration file  ${describeReleaseConfig(file?.path ?? null, service)}`);
    if (notice !== null) call.screen.out(notice);
    call.screen.lines(call.flags.has('--all') ? formatAll(resolved) : formatSet(resolved));
    return exitCode;
  },
};

function formatParts(parts: readonly NestedValue[]): readonly string[] {
  const rows = parts.map(({ path, text, origin }) => [path.join('.'), text, origin ?? '']);
  return formatTable(['setting', 'value', 'from'], rows);
}

const formatAll = ({ settings, parts }: ResolvedOptions): readonly string[] =>
  formatParts([
    ...parts.filter(({ path }) => path[1] === undefined || path[0] !== 'pools'),
    ...poolParts(settings, parts),
  ]);

/** What a flag, a variable, the file or a preset has set, and how many options have their default. */
function formatSet({ parts, origins }: ResolvedOptions): readonly string[] {
  const set = parts
    .flatMap((part) => [...listMethods(part, parts, origins), part])
    .filter(({ origin }) => origin !== 'default');
  const defaults = optionNames.filter((name) => origins[name] === 'default').length;
  const which = defaults === optionNames.length ? `all ${defaults}` : `${defaults} other`;
  return [
    ...(set.length === 0 ? [] : formatParts(set)),
    `${which} options have their default: limpet check --all prints them`,
  ];
}

/** The path of the `stickiness` that the part is a key of, or null. */
function findStickiness({ path }: NestedValue): readonly string[] | null {
  const at = path[0] === 'pools' ? 2 : 0;
  return path[at] === 'stickiness' && path.length > at + 1 ? path.slice(0, at + 1) : null;
}

/**
 * For the first key of a `stickiness`, one value that names its methods, such as `route,insert`. Without it, a method whose keys all
 * have their default would not be printed, although it was set.
 */
function listMethods(
  part: NestedValue,
  parts: readonly NestedValue[],
  origins: ResolvedOptions['origins'],
): readonly NestedValue[] {
  const path = findStickiness(part);
  if (path === null) return [];
  const keys = parts.filter((other) => findStickiness(other)?.join() === path.join());
  if (keys[0] !== part) return [];
  const methods = new Set(keys.map((key) => key.path[path.length]));
  const origin = keys.find((key) => key.origin !== 'default')?.origin;
  return [
    { path, text: [...methods].join(','), origin: origin ?? origins[path[0] === 'pools' ? 'pools' : 'stickiness'] },
  ];
}

/** Each pool's own settings, followed by those it inherits. */
const poolParts = ({ pools }: Settings, parts: readonly NestedValue[]): readonly NestedValue[] =>
  pools.flatMap((pool) => [
    ...parts.filter(({ path }) => path[0] === 'pools' && path[1] === pool.name),
    ...poolOptionNames
      .filter((name) => pool[name] === null)
      .flatMap((name) => parts.filter(({ path }) => path[0] === name))
      .map(({ path, text }) => ({ path: ['pools', pool.name, ...path], text, origin: `as ${path[0]}` })),
  ]);
