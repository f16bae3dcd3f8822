import { existsSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { resolveApp } from '@limpet/cli-base/app/app-command';
import { readManifest } from '@limpet/cli-base/app/app-file';
import { scriptsOf } from '@limpet/cli-base/app/npm-scripts';
import { findReleaseLink, resolveLink } from '@limpet/cli-base/app/release-link';
import { parseArguments } from '@limpet/cli-base/line/arguments';
import type { Command, Invocation } from '@limpet/cli-base/line/command';
import { findRunDir, knownFlags, usageError, withAppOfFile } from '@limpet/cli-base/line/command';
import { packageFiles } from '@limpet/cli-base/package-files';
import { isJournal } from '@limpet/cli-base/terminal/journal';
import {
  type Config,
  commonOptions,
  findAppProblems,
  findUnusedFlags,
  loadSettings,
  optionNames,
  planPools,
  readEnvFiles,
  refuseProblems,
  type StaticPlan,
} from '@limpet/config';
import { attempt } from '@limpet/core';
import { consumeEndpoint } from '@limpet/drill/endpoint';
import { adviseOnCertbotFiles, assertDataIsInPlace } from '@limpet/service';
import { StartObserver } from '../notify/start-observer.ts';
import {
  type ClusterLog,
  filterByLevel,
  openPrettyLog,
  type StartFacts,
  type StdoutLog,
} from '../output/cluster-log.ts';
import { withDatabaseRemedies } from '../output/database-remedies.ts';
import { withLogFile } from '../output/file-log.ts';
import { type NodeNoteFacts, suggestCommands } from '../output/format-banner.ts';
import { withPriorities } from '../output/journal-log.ts';
import { LineWriter } from '../output/line-writer.ts';
import { withRawOutput } from '../output/raw-log.ts';
import { ownInstallation } from '../start/installation.ts';
import { openPlanner, type StartRequest, withoutKnown } from '../start/plan-start.ts';
import { planStatic } from '../start/plan-static.ts';
import { findReleaseConfig, moveToRelease, openJobReader } from '../start/release-config.ts';
import { runCluster } from '../start/run-cluster.ts';
import { countPassedSockets } from '../start/systemd.ts';

export const start: Command = {
  name: 'start',
  usage: "start [<file or command>] [options] [-- the app's arguments]",
  summary: 'runs an app behind one port, in one process or in several',
  about:
    'Runs a file, a folder with a package.json, or a command such as npm start, and starts it again when it dies. With --nodes 4, an app that keeps all its data in a database runs in four workers, with sessions that outlive them. The app listens on process.env.PORT. Without an argument, Limpet uses the "app" in the configuration file, or else --static, --upstream and pools, or else the start script in package.json. Ctrl-C lets running requests finish and exits 0. Press it again after a second to stop at once.',
  words: [0, Number.POSITIVE_INFINITY],
  wordName: 'a file',
  options: optionNames,
  commonOptions: ['asIs', 'job', ...commonOptions.filter((name) => name !== 'upstream'), 'preset'],
  flags: [],
  examples: [
    ['limpet start app.mjs', 'one node on http://127.0.0.1:8080'],
    ["limpet start app.mjs --nodes 4 --job 'worker: node worker.js'", 'four nodes, and a job beside them'],
    ["limpet start --as-is 'gunicorn -b 127.0.0.1:$PORT shop.wsgi'", 'any command, with nothing loaded into it'],
    ['limpet start --static dist --spa --compress', 'a folder of files, without an app'],
    ['limpet start app.ts --port 3000', 'TypeScript, on another port'],
    ['limpet start npm start', 'the program that the start script of package.json runs'],
    ['limpet start . --env-file .env -- --verbose', 'this package, with an environment file and an app argument'],
    [
      'limpet start --upstream n1=http://127.0.0.1:8081 --upstream n2=http://127.0.0.1:8082',
      'in front of two programs',
    ],
    ['limpet start app.js --node-args "--max-old-space-size=512"', 'arguments for node itself'],
  ],
  async run(call) {
    const observer = new StartObserver(call);
    const outcome = await serve(call, observer).catch(async (error: unknown) => {
      await Promise.all([refuseClients(call), observer.end(true)]);
      throw error;
    });
    await observer.end(outcome === 'failed');
    if (outcome !== 'failed') return outcome;
    await refuseClients(call);
    return 1;
  },
};

async function serve(call: Invocation, observer: StartObserver): Promise<number | 'failed'> {
  assertDataIsInPlace(call.environment.LIMPET_SERVICE_NAME);
  const wanted = await readWanted(call, true);
  if (wanted.settings.sleepAfter !== null && countPassedSockets(call.environment) === 0)
    throw usageError('--sleep-after needs a socket of systemd that wakes the site: pass it to limpet service install');
  const endpoint = consumeEndpoint(process.env);
  const planner = await openPlanner(wanted, {
    folder: call.folder,
    drillEndpoint: endpoint,
    passedSockets: countPassedSockets(call.environment),
  });
  const log = await openLog(call, wanted, ownInstallation().version);
  call.screen.progress('preparing the run directory and loading saved sessions');
  if (planner.notice !== null) log.info(planner.notice);
  for (const advice of adviseOnCertbotFiles(wanted.settings)) log.info(advice);
  const withNotes = (request: typeof wanted): StartRequest => {
    for (const note of request.notes) log.info(note);
    if (request.staticPlan !== undefined)
      reportStatic(request.staticPlan, log).catch(({ message }: Error) =>
        log.info(`warning: the files of --static could not be checked: ${message}`),
      );
    return request;
  };
  const { release } =
    wanted.app ?? (wanted.staticPlan ? findReleaseLink({ file: join(call.folder, '*'), cwd: null }, call) : {});
  // The release in which the cluster was started may be deleted by now.
  const readAgain = (pushed?: string) => {
    const again =
      release && pushed ? moveToRelease(call, release, pushed) : { ...call, folder: resolveLink(call.folder, release) };
    return readWanted(again, wanted.app !== null).then(withNotes);
  };
  return await runCluster(
    withNotes(wanted),
    readAgain,
    planner,
    log,
    call.screen,
    openJobReader(call, wanted),
    observer,
  );
}

/** Runs beside the start, which a large site would otherwise delay. */
async function reportStatic(plan: StaticPlan, log: StdoutLog): Promise<void> {
  const { describeWithheld, findHeaderProblems } = await import('@limpet/balancer/static-survey');
  for (const problem of findHeaderProblems(plan)) log.info(`warning: --static skips a part of ${problem}`);
  for (const line of await describeWithheld(plan)) log.info(line);
}

/** The configuration that `limpet start` would have with these arguments. Rejects as that command does, and starts nothing. */
export async function planNextStart(call: Invocation, argv: readonly string[]): Promise<Config> {
  const wanted = await readWanted({ ...call, ...parseArguments(argv, knownFlags(start)) }, true);
  return (await openPlanner(wanted, { folder: call.folder, drillEndpoint: null })).plan(wanted);
}

async function refuseClients(call: Invocation): Promise<void> {
  const count = countPassedSockets(call.environment);
  const runDir = count === 0 ? null : await findRunDir({ ...call, problems: [] }).catch(() => null);
  if (runDir !== null) await (await import('@limpet/supervisor')).refuseWaiting(runDir, count);
}

const nothingToStart =
  'limpet start needs a file: limpet start <file> [options]; or a command: limpet start npm start; or servers that are already running: limpet start --upstream n1=http://127.0.0.1:8081; or a folder of files: limpet start --static public';

/** The start script of the folder's package.json, if it does not run Limpet itself. */
function withStartScript(call: Invocation): Invocation {
  const script = readManifest(call.folder)?.scripts?.start;
  const isUsable = typeof script === 'string' && !/\blimpet(?:\.js)?\s/.test(script);
  return isUsable ? { ...call, words: ['npm', 'start'] } : call;
}

/** `mayUseScript`: false for a reload of a cluster that has only pools or files, which must not get an app. */
async function readWanted(
  typed: Invocation,
  mayUseScript: boolean,
): Promise<StartRequest & { readonly notes: readonly string[] }> {
  const loaded = await loadSettings(typed);
  const { settings, origins, file, notes } = loaded;
  const named = withAppOfFile(typed, file);
  const needsNoApp = planPools(settings).length + settings.static.length > 0;
  const isBare = named.words.length + named.rest.length === 0 && !needsNoApp;
  const call = isBare && mayUseScript ? withStartScript(named) : named;
  const hasApp = call.words.length > 0 || (call.rest.length > 0 && planPools(settings).length === 0);
  if (!hasApp && !needsNoApp) throw usageError(nothingToStart);
  refuseProblems([...(hasApp ? findAppProblems(settings) : []), ...findUnusedFlags(settings, origins, hasApp)]);
  const env = withoutKnown(await readEnvFiles(settings.envFile), call.environment);
  const app = hasApp ? resolveApp({ ...call, environment: { ...env, ...call.environment } }, settings) : null;
  const whole = app && { ...app, cwd: app.cwd ?? call.folder, ...findReleaseConfig(typed, loaded, app) };
  const staticPlan = planStatic({ settings, app, configFile: file?.path ?? null }, call);
  return { settings, origins, app: whole, env, staticPlan, notes };
}

async function openLog(
  call: Invocation,
  { settings, origins, app, env }: StartRequest,
  version: string,
): Promise<StdoutLog> {
  const { balancers, store } = settings;
  const nodes = app === null ? 0 : settings.nodes;
  const upstreams = planPools(settings).flatMap((pool) => pool.upstreams).length;
  const usual = settings.runDir === resolve(call.folder, '.limpet');
  const tries = suggestCommands({
    environment: call.environment,
    scripts: Object.keys(scriptsOf(call.environment.npm_package_json)),
    runDir: usual ? null : settings.runDir,
    nodes,
  });
  const writer = new LineWriter(1);
  const { logForSupervisor, runDirectoryAt, signedUrl } = await import('@limpet/supervisor');
  const { served } = runDirectoryAt(settings.runDir);
  const variables = app === null ? {} : { ...env, ...call.environment, ...app.env };
  const facts: StartFacts & NodeNoteFacts = {
    ...{ version, upstreams, balancers, store: String(store), tries },
    ...(app?.command !== undefined && { isAsIs: true }),
    portVariable: variables.PORT,
    concurrencyVariable: variables.WEB_CONCURRENCY,
    isFirstStart: app?.file !== packageFiles.demo && !existsSync(served),
  };
  const service = call.environment.LIMPET_SERVICE_NAME;
  const isRaw = service !== undefined && /^(?:default|preset)/.test(origins.log);
  const kind = isRaw ? 'raw' : (settings.log ?? (call.screen.isTerminal ? 'pretty' : 'json'));
  const hasJournal = isJournal(1, call.environment);
  const finish = (own: ClusterLog): StdoutLog => {
    const log = kind === 'raw' ? withRawOutput(own, writer) : own;
    const printed = hasJournal ? withPriorities(log, writer) : log;
    const kept = withLogFile(printed, facts, (level, text) => logForSupervisor(settings.runDir, level, text));
    const filtered = filterByLevel(kept, settings.logLevel);
    const whole = withDatabaseRemedies(filtered, service);
    const event: ClusterLog['event'] = (one) => {
      if (one.kind === 'ready') attempt(() => writeFileSync(served, '', { flag: 'wx', mode: 0o600 }), undefined);
      whole.event(one);
    };
    return { ...whole, event, isBehind: () => writer.isBehind };
  };
  if (kind === 'json' || (kind === 'raw' && !hasJournal && !call.screen.isTerminal)) {
    const { openJsonLog } = await import('../output/json-log.ts');
    return finish(openJsonLog(writer, facts));
  }
  // The link contains the admin token, so it must never be written to a file.
  const adminLink = (url: string): string => (call.screen.isTerminal ? signedUrl(settings.runDir, url) : url);
  return finish(openPrettyLog(writer, call.screen, facts, () => performance.now(), adminLink));
}
