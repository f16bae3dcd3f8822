import { isIPv6 } from 'node:net';
import { userInfo } from 'node:os';
import { dirname } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { refuseProblems } from '@limpet/config';
import { readTestCommand, testTimeoutFlag } from '../../base/deploy-test/test-runner.ts';
import { type Command, flag, type Invocation, usageError } from '../../base/line/command.ts';
import { realOf } from '../../service/changes.ts';
import { deployPush } from '../../service/push/deploy-push.ts';
import { readMigration, reportMigration, waitForMigration } from '../../service/push/migration.ts';
import { ignoreSignals, lockPushes } from '../../service/push/push-lock.ts';
import { commitOf } from '../../service/push/release-record.ts';
import { testRelease } from '../../service/push/release-test.ts';
import { GitRepository } from '../../service/push/repository.ts';
import { PushSite } from '../../service/push/site.ts';

const branch = 'refs/heads/main';

export const receive: Command = {
  name: 'receive',
  usage: "receive <file> [options] [-- the app's arguments]",
  summary: 'builds and deploys a git push; the post-receive hook runs it',
  about:
    'Reads the pushed branches from standard input, in a bare repository. For a new commit on main, it builds a release in releases/ beside the repository, points the link current to it, and deploys the file. If the new release would lack or reset data that the app has written in any release, it changes nothing, and says how to keep the data. A commit that was not deployed can be pushed again. The variable OVER sets the --over of the deploy.',
  words: [1, 1],
  wordName: "the app's file in a release",
  options: [],
  flags: [
    flag(
      '--migrate <command>',
      'Runs this in the new release, as limpet run does, before the test and the deploy. git push -o no-migrate skips it.',
    ),
    flag(
      '--test <command>',
      'Deploys a release only if it passes this test, as limpet deploy --test does. The command runs in the release.',
    ),
    testTimeoutFlag,
  ],
  examples: [['limpet receive app.mjs', 'in repo.git/hooks/post-receive, which limpet service install --git writes']],
  async run(call) {
    const { words, rest, folder, environment, screen } = call;
    refuseProblems(call.problems);
    const [test, migration] = [readTestCommand(call), readMigration(call)];
    const repository = new GitRepository(folder);
    if (environment.GIT_DIR === undefined || repository.run('rev-parse', '--is-bare-repository') !== 'true')
      throw usageError('limpet receive runs only in the post-receive hook of a bare repository: use git push');
    screen.progress(null);
    const lines = (await readAll(process.stdin)).split('\n').filter((line) => line !== '');
    const updates = lines.map((line) => line.split(' '));
    const [before = '', commit] = updates.find(([, to = '', name]) => name === branch && /[^0]/.test(to)) ?? [];
    if (commit === undefined) {
      const names = updates.map(([, , name = '']) => name.replace(/^refs\/[^/]+\//, ''));
      screen.out(
        `Nothing was deployed: this push has changed ${names.join(', ')}, and only new commits on main are deployed. To deploy a branch, push it as <branch>:main.`,
      );
      return 0;
    }
    const site = new PushSite(dirname(folder));
    const unlock = await lockPushes(() => {
      screen.out('Another push is being deployed. This one waits for it.');
      reportMigration(site, screen.out);
    });
    await waitForMigration(site, screen.out);
    ignoreSignals();
    const pushOptions = readPushOptions(environment);
    const skipsMigration = migration !== undefined && pushOptions.includes('no-migrate');
    if (skipsMigration) screen.out('This push skips the migration.');
    const isForced = /[^0]/.test(before) && !isAncestor(repository, before, commit);
    let isDeployed = false;
    try {
      if (repository.run('rev-parse', branch) !== commit) {
        screen.out('Nothing was deployed: a later push has replaced this one.');
        return 1;
      }
      isDeployed = await deployPush({
        site,
        repository,
        commit,
        pushWords: [addressOf(folder, environment), `${isForced ? '+' : ''}${commit.slice(0, 12)}:${branch}`],
        app: words[0] ?? '',
        deployWords: [
          ...(environment.OVER ? ['--over', environment.OVER] : []),
          ...words,
          ...(rest.length === 0 ? [] : ['--', ...rest]),
        ],
        migration: skipsMigration ? undefined : migration,
        test: test && ((release) => testRelease(call, site, release, test)),
        left: pushOptions.flatMap((option) => /^leave=(.+)/s.exec(option)?.[1] ?? []),
        say: screen.out,
      });
      return isDeployed ? 0 : 1;
    } finally {
      if (!isDeployed) allowSamePush(repository, site, before, commit);
      unlock();
    }
  },
};

const isAncestor = (repository: GitRepository, earlier: string, later: string): boolean =>
  repository.run('merge-base', '--is-ancestor', earlier, later) !== null;

/** Moves the branch back, unless a later push has moved it on. Otherwise git would call the same push up to date. */
function allowSamePush(repository: GitRepository, site: PushSite, before: string, commit: string): void {
  // The commit before may be that of a push which has failed while this one waited.
  const current = commitOf(realOf(site.current) ?? '');
  const deployed =
    current === undefined ? null : repository.run('rev-parse', '--verify', '--quiet', `${current}^{commit}`);
  const target =
    deployed !== null && deployed !== commit && isAncestor(repository, deployed, commit) ? deployed : before;
  repository.run('update-ref', ...(/[^0]/.test(target) ? [branch, target] : ['-d', branch]), commit);
  repository.run('config', 'receive.advertisePushOptions', 'true');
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
