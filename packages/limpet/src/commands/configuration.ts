import {
  commonOptions,
  findAppProblems,
  findUnusedFlags,
  loadSettings,
  type NestedValue,
  namesOf,
  optionNames,
  planPools,
  poolOptionNames,
  refuseProblems,
  type Settings,
} from '@limpet/config';
import { type Command, clientCommand, connect, jsonFlag, printResult, withAppOfFile } from '../command-line/command.ts';
import { formatReload } from '../output/format-events.ts';
import { resolveApp } from '../start/app-command.ts';
import { chooseInstallation, ownInstallation } from '../start/installation.ts';
import { findStartProblems } from '../start/plan-start.ts';
import { formatTable } from '../terminal/layout.ts';

export const check: Command = {
  name: 'check',
  usage: 'check [file] [options]',
  summary: 'validates the settings and prints them resolved',
  about:
    'Reads flags, environment, configuration file, certificates, keys and secrets as start would, reports every problem, and prints each setting with its origin. Starts nothing. If you name a file or command for the app, it is checked too.',
  words: [0, Number.POSITIVE_INFINITY],
  wordName: 'a file',
  options: optionNames,
  commonOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet check', 'the settings of this folder'],
    ['limpet check app.mjs --nodes auto --json', 'the same for a start with these flags, as JSON'],
  ],
  async run(typed) {
    const resolved = await loadSettings(typed);
    const { settings, origins, parts, file } = resolved;
    const call = withAppOfFile(typed, file);
    if (call.words[0] !== undefined)
      refuseProblems([...findAppProblems(settings), ...findUnusedFlags(settings, origins, true)]);
    const app = call.words[0] === undefined ? null : resolveApp(call, settings);
    const notice = app === null ? null : chooseInstallation(app.file, ownInstallation()).notice;
    refuseProblems(await findStartProblems(resolved));
    if (call.flags.has('--json')) {
      const found = { app: app?.file ?? null, configFile: file?.path ?? null, pools: planPools(settings) };
      call.screen.out(JSON.stringify({ ...found, settings, origins }));
      return 0;
    }
    if (app !== null) call.screen.out(`app  ${app.file}`);
    if (file !== null) call.screen.out(`configuration file  ${file.path}`);
    if (notice !== null) call.screen.out(notice);
    const all = [
      ...parts.filter(({ path }) => path[1] === undefined || path[0] !== 'pools'),
      ...poolParts(settings, parts),
    ];
    const rows = all.map(({ path, text, origin }) => [shownKeyOf(path.join('.')), text, origin ?? '']);
    call.screen.lines(formatTable(['setting', 'value', 'from'], rows));
    return 0;
  },
};

/** The name that the guides use, where an option has two. */
const shownKeyOf = (key: string): string => optionNames.filter((name) => name === key).flatMap(namesOf)[0] ?? key;

/** Each pool's own settings, followed by those it inherits. */
const poolParts = ({ pools }: Settings, parts: readonly NestedValue[]): readonly NestedValue[] =>
  pools.flatMap((pool) => [
    ...parts.filter(({ path }) => path[0] === 'pools' && path[1] === pool.name),
    ...poolOptionNames
      .filter((name) => pool[name] === null)
      .flatMap((name) => parts.filter(({ path }) => path[0] === name))
      .map(({ path, text }) => ({ path: ['pools', pool.name, ...path], text, origin: `as ${path[0]}` })),
  ]);

export const reload = clientCommand({
  name: 'reload',
  usage: 'reload [options]',
  summary: 'reloads the configuration of the running cluster',
  about:
    'The cluster rereads its configuration and environment files and applies the changes without closing a connection, at once or by a rolling restart. Settings that cannot change while it runs are reported and keep their values. An invalid configuration changes nothing. SIGHUP does the same for a cluster without a terminal. For changed code, use `limpet restart --rolling`.',
  examples: [
    ['limpet reload', 'after a change of limpet.config.json'],
    ['limpet reload --run-dir /var/lib/shop/limpet --json', 'another cluster, as JSON'],
  ],
  async run(call) {
    const ask = await connect(call);
    const differences = await ask('reload', null);
    return printResult(call, { differences }, formatReload(differences));
  },
});
