import { resolve } from 'node:path';
import { type Command, flag, type Invocation } from '@limpet/cli-base/line/command';
import { refuseProblems } from '@limpet/config';
import { assertSystemd } from '@limpet/service';
import { askOnTerminal, assertRoot, canAsk, fromFlag, loadBackups, openRepository } from '../steps/open-repository.ts';

export const restore: Command = {
  name: 'restore',
  usage: 'restore <service> [options] | restore --all [options]',
  summary: 'brings services back from a backup',
  about:
    'Run it as root. It brings back the user, files, units and certificate of a service from its newest snapshot, and starts the service. A service with --before-backup stays stopped until you have loaded its dump. It deletes nothing, and does not turn on nightly backups. If it is interrupted, run it again.',
  words: [0, 1],
  wordName: '',
  options: [],
  flags: [
    fromFlag,
    flag('--all', 'Restores every service that the server had at its last backup.'),
    flag('--at <snapshot>', 'Uses this snapshot. Take its id from limpet backup list.'),
    flag('--server <id>', 'Chooses among several servers that have used the repository.'),
    flag('--to <folder>', 'Only unpacks the snapshot into this new folder. Use it to get a file back.'),
    flag('--replace', 'Restores over an existing service or folder. The present files are moved aside.'),
    flag(
      '--start-jobs',
      'Starts the jobs without asking. Without this flag and without a terminal, they stay drained, because the old server may still run them.',
    ),
  ],
  examples: [
    ['limpet restore --all --from sftp:backup@vault.example:shop', 'on a new server'],
    ['limpet restore shop --to /srv/restored', 'to get a file back'],
    ['limpet restore shop --at 4bba301e --replace', 'takes the whole service back in time'],
  ],
  async run(call) {
    const { flags, screen } = call;
    refuseProblems([...call.problems, ...findProblems(call)]);
    assertRoot();
    const [service] = call.words;
    const [at, to, server] = ['--at', '--to', '--server'].map((one) => flags.get(one)?.[0]);
    if (to === undefined) assertSystemd();
    const { restic, serverId } = await openRepository(call);
    // ssh and certbot may ask a question on the terminal.
    screen.progress(null);
    await (await loadBackups()).restore({
      call,
      restic,
      service,
      server: server ?? serverId,
      at,
      to: to && resolve(to),
      mayReplace: flags.has('--replace'),
      askForJobs: (name, jobs) => askForJobs(call, name, jobs),
    });
    return 0;
  },
};

type Words = readonly string[];

function findProblems({ words, rest, flags }: Invocation): readonly string[] {
  const clash = (one: string, others: Words): Words =>
    others.filter((other) => flags.has(one) && flags.has(other)).map((other) => `give either ${one} or ${other}`);
  return [
    ...(words.length + Number(flags.has('--all')) === 1
      ? []
      : ['limpet restore needs either the name of a service or --all']),
    ...rest.map((word) => `"${word}" is an unexpected argument`),
    ...(flags.get('--to')?.[0] === '' ? ['--to needs a folder'] : []),
    ...clash('--all', ['--at', '--to']),
    ...clash('--at', ['--server']),
    ...clash('--to', ['--replace', '--start-jobs']),
  ];
}

async function askForJobs(call: Invocation, name: string, jobs: Words): Promise<boolean> {
  if (call.flags.has('--start-jobs')) return true;
  if (!canAsk()) return false;
  call.screen.out(`${name} has jobs. If the old server still runs, their work would be done twice:`);
  for (const job of jobs) call.screen.raw(`  ${job}`);
  return /^y(?:es)?$/i.test((await askOnTerminal(call, 'Start them on this server? [y/N] ')).trim());
}
