import { isIPv6 } from 'node:net';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { readTestCommand, testTimeoutFlag } from '@limpet/cli-base/deploy-test/test-runner';
import { type Command, flag, type Invocation, usageError } from '@limpet/cli-base/line/command';
import { refuseProblems } from '@limpet/config';
import { LimpetError, messageOf } from '@limpet/core';
import { appFolderOf, ignoreSignals, lockPushes, realOf, wake } from '@limpet/service';
import {
  absentCodes,
  afterUpdate,
  beforeUpdate,
  branch,
  deployPush,
  dropGitVariables,
  GitRepository,
  isForced,
  PushSite,
  readBuild,
  readMigration,
  readUpdates,
  reportMigration,
  testRelease,
  waitForMigration,
} from '@limpet/service/push';
import { listUnapplied } from '../output/release-settings.ts';
import { deployRelease } from './deploy.ts';
import { readRunVariables } from './run.ts';

export const receive: Command = {
  name: 'receive',
  usage: "receive [<file>] [options] [-- the app's arguments]",
  summary: 'builds and deploys a git push; the pre-receive hook runs it',
  about:
    'Reads the pushed branches from standard input, in a bare repository. For a new commit on main, it builds a release in releases/ beside the repository, and deploys the file, or else the "app" of that release\'s configuration file. The current symlink moves to the release when the deploy has succeeded. If the new release would lack or reset data that the app has written in any release, it changes nothing, and says how to keep the data. It refuses a release that breaks the home page, unless you push with git push -o no-check. In a pre-receive hook, git push fails unless the commit is deployed. In a post-receive hook, git ignores the result. A commit that was not deployed can be pushed again. The OVER environment variable sets the deploy\'s --over.',
  words: [0, 1],
  wordName: "the app's file in a release",
  options: [],
  flags: [
    flag(
      '--app-dir <path>',
      "The app's folder in the repository. A service has its own, which limpet service install sets. Default: the top.",
    ),
    flag(
      '--build <command>',
      "Builds the release with this shell command. Default: a frozen install with npm, pnpm, Yarn or Bun, depending on the lock file, and then the build script. The command and the script get NODE_ENV, the app's public variables, such as VITE_*, and the commit in SOURCE_VERSION.",
    ),
    flag(
      '--build-env <name>',
      "Passes one more of the app's variables to the install and the build; may be repeated. With all, the build gets every variable.",
      'values',
    ),
    flag('--no-submodules', 'Leaves submodules empty, instead of fetching them from the URLs in .gitmodules.'),
    flag(
      '--migrate <command>',
      'Runs this migration command in the new release, as limpet run does, before the test and the deploy. git push -o no-migrate skips it.',
    ),
    flag(
      '--test <command>',
      'Deploys a release only if it passes this test, as limpet deploy --test does. The command runs in the release.',
    ),
    testTimeoutFlag,
  ],
  examples: [['limpet receive app.mjs', 'in repo.git/hooks/pre-receive, which limpet service install --git writes']],
  async run(call) {
    const { words, rest, folder, environment, screen } = call;
    refuseProblems(call.problems);
    const [build, migration, test] = [readBuild(call), readMigration(call), readTestCommand(call)];
    const bare = new GitRepository(folder);
    if (environment.GIT_DIR === undefined || bare.run('rev-parse', '--is-bare-repository') !== 'true')
      throw usageError('limpet receive runs only in the pre-receive hook of a bare repository: use git push');
    screen.progress(null);
    bare.configure();
    const updates = readUpdates(await readAll(process.stdin));
    const update = updates.find(({ ref, commit }) => ref === branch && /[^0]/.test(commit));
    if (update === undefined) {
      const names = updates.map(({ ref }) => ref.replace(/^refs\/[^/]+\//, ''));
      screen.out(
        `Nothing was deployed: this push has changed ${names.join(', ')}, and only new commits on main are deployed. To deploy a branch, push it as <branch>:main.`,
      );
      return 0;
    }
    const site = new PushSite(dirname(folder), call);
    const { commit } = update;
    const repository = new GitRepository(folder, commit);
    // Only a pre-receive hook has this variable.
    const quarantine = environment.GIT_QUARANTINE_PATH;
    const pushed =
      quarantine === undefined
        ? afterUpdate(repository, update, site)
        : beforeUpdate(repository, update, updates, quarantine);
    const pushOptions = readPushOptions(environment);
    const refspec = `${isForced(repository, update) ? '+' : ''}${commit.slice(0, 12)}:${branch}`;
    dropGitVariables();
    using _lock = await lockPushes(() => {
      screen.out('Another push is being deployed. This one waits for it.');
      reportMigration(site, screen.out);
    });
    await waitForMigration(site, screen.out);
    using _awake = site.service && (await wake(site.service, screen.out));
    ignoreSignals();
    const skipsMigration = migration !== undefined && pushOptions.includes('no-migrate');
    if (skipsMigration) screen.out('This push skips the migration.');
    const checksHomePage = !pushOptions.includes('no-check');
    let isDeployed = false;
    try {
      const objection = await pushed.check();
      if (objection !== null) {
        screen.out(`Nothing was deployed: ${objection}.`);
        return 1;
      }
      isDeployed = await deployPush({
        site,
        repository,
        commit,
        pushWords: [addressOf(folder, environment), refspec],
        app: words[0] ?? '',
        appWords: [...words, ...(rest.length === 0 ? [] : ['--', ...rest])],
        deployFlags: environment.OVER ? ['--over', environment.OVER] : [],
        build,
        readAppVariables: (release) => readAppVariables(call, site, release),
        migration: skipsMigration ? undefined : migration,
        test: test && ((release) => testRelease(site, release, test)),
        checksHomePage,
        deploy: (...given) => deployRelease(...given, checksHomePage),
        left: pushOptions.flatMap((option) => /^leave=(.+)/s.exec(option)?.[1] ?? []),
        say: screen.out,
      });
      if (isDeployed) screen.lines(await listUnapplied(call, site));
      return isDeployed ? 0 : 1;
    } finally {
      // The exit code has to say what serves.
      await pushed
        .finish(isDeployed)
        .catch((error: unknown) => screen.out(`warning: the result cannot be recorded: ${messageOf(error)}`));
    }
  },
};

/** A service has its variables even while it is stopped. Without a service, only a running cluster knows them. */
async function readAppVariables(receive: Invocation, site: PushSite, release: string): Promise<NodeJS.ProcessEnv> {
  const flags = new Map(site.runDir === undefined ? [] : [['--run-dir', [site.runDir]]]);
  // A service's configuration file is not needed to find its cluster, and may be what this push repairs.
  const folder = (site.service === undefined ? realOf(appFolderOf(site.current)) : null) ?? receive.folder;
  return await readRunVariables({ ...receive, flags, folder }, release).catch((error: unknown) => {
    if (!(error instanceof LimpetError && absentCodes.includes(error.code))) throw error;
    receive.screen.out("warning: the build runs without the app's variables, because no cluster can report them.");
    return {};
  });
}

/** The repository as the push has reached it. A hook does not learn the name of the remote, and a guess might be another server's. */
function addressOf(folder: string, { SSH_CONNECTION: connection }: Invocation['environment']): string {
  const [, , host, port] = connection?.split(' ') ?? [];
  if (host === undefined) return folder;
  const login = `${userInfo().username}@${isIPv6(host) ? `[${host}]` : host}`;
  return port === '22' ? `${login}:${folder}` : `ssh://${login}:${port}${folder}`;
}

/** The values of `git push -o`. */
const readPushOptions = (environment: Invocation['environment']): readonly string[] =>
  Object.entries(environment)
    .filter(([name]) => /^GIT_PUSH_OPTION_\d+$/.test(name))
    .map(([, value = '']) => value);
