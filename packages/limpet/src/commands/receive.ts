import { dirname, normalize } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { refuseProblems } from '@limpet/config';
import { type Command, type Invocation, usageError } from '../command-line/command.ts';
import { deployPush } from '../push/deploy-push.ts';
import { lockPushes } from '../push/push-lock.ts';
import { GitRepository } from '../push/repository.ts';
import { PushSite } from '../push/site.ts';

const branch = 'refs/heads/main';

export const receive: Command = {
  name: 'receive',
  usage: "receive <file> [-- the app's arguments]",
  summary: 'builds and deploys a git push; the post-receive hook runs it',
  about:
    'Reads the pushed branches from standard input, in a bare repository. For a new commit on main, it builds a release in releases/ beside the repository, points the link current to it, and deploys the file. If the new release would lack or reset data that the app has written, it changes nothing, and says how to keep the data. The variable OVER sets the --over of the deploy.',
  words: [1, 1],
  wordName: "the app's file in a release",
  options: [],
  flags: [],
  examples: [['limpet receive app.mjs', 'in repo.git/hooks/post-receive, which limpet service install --git writes']],
  async run(call) {
    const { words, rest, folder, environment, screen } = call;
    refuseProblems(call.problems);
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
    const unlock = await lockPushes(() => screen.out('Another push is being deployed. This one waits for it.'));
    // A signal also ends the build or the deploy for which this process waits. Then it has to clean up.
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {});
    try {
      if (repository.run('rev-parse', branch) !== commit) {
        screen.out('Nothing was deployed: a later push has replaced this one.');
        return 1;
      }
      const outcome = await deployPush({
        site: new PushSite(dirname(folder)),
        repository,
        commit,
        deployWords: [
          ...(environment.OVER ? ['--over', environment.OVER] : []),
          ...words,
          ...(rest.length === 0 ? [] : ['--', ...rest]),
        ],
        left: readLeft(environment),
        say: screen.out,
      });
      if (outcome === 'refused') {
        // Otherwise git would call the same push up to date, and reject its options.
        repository.run('update-ref', ...(/[^0]/.test(before) ? [branch, before] : ['-d', branch]), commit);
        repository.run('config', 'receive.advertisePushOptions', 'true');
      }
      return outcome === 'deployed' ? 0 : 1;
    } finally {
      unlock();
    }
  },
};

/** The paths of `git push -o leave=<path>`. */
const readLeft = (environment: Invocation['environment']): readonly string[] =>
  Object.entries(environment)
    .filter(([name, value]) => /^GIT_PUSH_OPTION_\d+$/.test(name) && /^leave=./.test(value ?? ''))
    .map(([, value = '']) => normalize(value.slice('leave='.length)).replace(/\/$/, ''));
