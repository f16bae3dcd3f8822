import {
  type Ask,
  clientCommand,
  connect,
  type ExitCode,
  flag,
  type Invocation,
  jsonFlag,
  printResult,
  usageError,
} from '@limpet/cli-base/line/command';
import { readDestination, readFlag, readPercent, readVersion, versionFlags } from '@limpet/cli-base/line/flag-values';
import { runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { duration, whole } from '@limpet/config';
import { verdicts } from '@limpet/core';
import { formatPoolVersions, formatVersions } from '../output/format-pools.ts';
import { runDeploy } from './deploy.ts';

const sharePercent = 5;

async function start(call: Invocation, ask: Ask, [file]: readonly string[]): Promise<ExitCode> {
  const fresh = await readVersion(call, file, null);
  const share = readPercent(call, '--share', sharePercent);
  const made = await ask('canary', {
    ...fresh,
    share,
    nodes: readFlag(call, '--nodes', whole(1, 256), 1),
  });
  return runToCompletion(call, {
    warning: made.warning,
    ...verdicts.canary(made.name, made.nodes),
    describe: () => `${made.name} starts on ${made.nodes.join(' ')}`,
    done: `${made.name} runs on ${made.nodes.join(' ')} and gets ${share} % of the new users`,
  });
}

async function share(call: Invocation, ask: Ask, [version = '', percent = '']: readonly string[]): Promise<ExitCode> {
  const value = whole(0, 100).read(percent, call.folder);
  if (value === undefined) throw usageError(`"${percent}" is not a valid share: expected ${whole(0, 100).allowed}`);
  await ask('share', { version, share: value });
  call.screen.out(`${version} gets ${value} % of the new users; its current users stay on it`);
  return 0;
}

const promote = (call: Invocation, _ask: Ask, [version = '']: readonly string[]): Promise<ExitCode> =>
  runDeploy(call, version);

async function recall(call: Invocation, ask: Ask, [version = '']: readonly string[]): Promise<ExitCode> {
  const upstreams = await ask('recall', { version });
  if (Array.isArray(upstreams)) {
    const names = upstreams.join(' ');
    call.screen.out(`${version} is rolled back: Limpet sends no requests to ${names} until limpet undrain`);
    return 0;
  }
  return runToCompletion(call, {
    ...verdicts.recall(version),
    describe: ({ rollout }) =>
      rollout === null ? `stopping the nodes of ${version}` : `moving the users of ${version} back to ${rollout.to}`,
    notes: ({ lastRecall }) => (lastRecall?.version === version && lastRecall.warning ? [lastRecall.warning] : []),
    done: `${version} is removed, and its users have moved back`,
  });
}

async function link(call: Invocation, ask: Ask): Promise<ExitCode> {
  const forMs = readFlag(call, '--ttl', duration(1_000, 30 * 24 * 3_600_000), 3_600_000);
  const { path } = await ask('link', { to: readDestination(call), forMs });
  const status = await ask('status', null);
  const url = status.siteUrl ?? status.url;
  return printResult(call, { url: url + path }, [url + path]);
}

async function list(call: Invocation, ask: Ask): Promise<ExitCode> {
  const status = await ask('status', null);
  const { versions, rollout, exceptions } = status;
  const pools = status.pools.map(({ name, versions }) => ({ name, versions }));
  const lines = [
    ...(status.nodes.length === 0 ? [] : formatVersions(status)),
    ...status.pools.flatMap(formatPoolVersions),
  ];
  return printResult(call, { versions, rollout, exceptions, pools }, lines);
}

/** The subcommands, each with its number of arguments. */
const actions = {
  start: { run: start, words: 1, usage: 'start <file>' },
  share: { run: share, words: 2, usage: 'share <version> <percent>' },
  promote: { run: promote, words: 1, usage: 'promote <version>' },
  recall: { run: recall, words: 1, usage: 'recall <version>' },
  link: { run: link, words: 0, usage: 'link --to <place>' },
  list: { run: list, words: 0, usage: 'list' },
};

const promoteFlags = ['--over <time>', '--keep-old <time>', '--test <command>', '--test-timeout <time>'].map((usage) =>
  flag(usage, 'promote: as in limpet deploy.'),
);

export const canary = clientCommand({
  name: 'canary',
  usage: 'canary <start|share|promote|recall|link|list> …',
  summary: 'shows a new version of the app to some of the users',
  about:
    "start runs a second version (the canary) alongside the first, and sends it a share of the new users. share changes that percentage; users already on the version stay there, even with 0. promote deploys the canary's code as the new main version, with the same flags, monitoring and rollback as limpet deploy, and then stops the canary. recall moves the canary's users and their sessions back at once and stops the version's nodes. link prints a URL that moves the user who opens it, with the session, to a version or a node; --to home undoes that. --version-header and --version-cookie take precedence over the share. link and recall also accept versions of a pool, such as shop/v2, whose shares are set in the configuration.",
  words: [1, 3],
  wordName: 'start, share, promote, recall, link or list',
  flags: [
    flag('--share <percent>', `start: percentage of new users who get the version. Default: ${sharePercent}.`),
    flag('--nodes <n>', 'promote: as in limpet deploy. start: how many nodes run it. Default: 1.'),
    ...promoteFlags,
    ...versionFlags,
    flag('--to <place>', 'link: a node, a version, an upstream (shop/n1), or home.'),
    flag('--ttl <time>', 'link: how long the link is valid. Default: 1h.'),
    jsonFlag,
  ],
  examples: [
    ['limpet canary start new.js --share 5', 'adds a node for one new user in twenty'],
    ['limpet canary link --to v2', "prints a URL that moves a tester's session to v2"],
    ['limpet canary promote v2', 'gives all users the code of v2'],
    ['limpet canary recall v2', 'moves the users of v2 back and keeps them signed in'],
  ],
  async run(call) {
    const [name = '', ...words] = call.words;
    const action = Object.hasOwn(actions, name) ? actions[name as keyof typeof actions] : undefined;
    if (action === undefined)
      throw usageError(`limpet canary does not know "${name}": start, share, promote, recall, link or list`);
    if (words.length !== action.words) throw usageError(`usage: limpet canary ${action.usage}`);
    const misplaced = promoteFlags.find((one) => action !== actions.promote && call.flags.has(one.flag));
    if (misplaced !== undefined) throw usageError(`${misplaced.flag} is only for limpet canary promote`);
    return action.run(call, await connect(call), words);
  },
});
