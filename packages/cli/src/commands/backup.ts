import { type Command, flag, type Invocation, jsonFlag, printResult, usageError } from '@limpet/cli-base/line/command';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import { refuseProblems } from '@limpet/config';
import { afterKillFlag, assertSystemd } from '@limpet/service';
import { assertRoot, fromFlag, loadBackups, openRepository } from '../steps/open-repository.ts';

/** The flags that each form of the command takes. */
const flagsOfVerbs: ReadonlyMap<string, readonly string[]> = new Map([
  ['', ['--service', afterKillFlag]],
  ['setup', []],
  ['list', ['--service', fromFlag.flag, jsonFlag.flag]],
]);

export const backup: Command = {
  name: 'backup',
  usage: 'backup [options] | backup setup <repository> | backup list [options]',
  summary: "backs up the server's services, now or every night",
  about:
    "Run it as root. setup turns on nightly backups of every service, and makes the first one. restic stores them, encrypted, in a folder, over SFTP or in S3. setup takes restic's variables from your shell, such as RESTIC_PASSWORD and AWS_ACCESS_KEY_ID, or makes a password. Without an argument, the command makes a backup now, and exits 1 unless every snapshot is complete. list shows the snapshots.",
  words: [0, 2],
  wordName: '',
  options: [],
  flags: [
    flag('--service <name>', 'Backs up or lists only this service.'),
    { ...fromFlag, means: `With list: t${fromFlag.means.slice(1)}` },
    { ...jsonFlag, means: 'With list: prints JSON instead of text.' },
    { ...flag(afterKillFlag, 'Reports a nightly backup that was killed.'), isHidden: true },
  ],
  examples: [
    ['limpet backup setup sftp:backup@vault.example:shop', 'every night, to another machine'],
    ['limpet backup', 'before a risky change'],
    ['limpet backup list --service shop', 'the ids for limpet restore --at'],
  ],
  async run(call) {
    const { words, rest, flags, screen } = call;
    const [verb = '', repository] = words;
    const allowed = flagsOfVerbs.get(verb);
    if (allowed === undefined)
      throw usageError(
        `"${verb}" is not a command of limpet backup: use setup or list. For one service, pass --service`,
      );
    const extra = [...words.slice(verb === 'setup' ? 2 : 1), ...rest, ...flags.keys()].filter(
      (one) => !allowed.includes(one),
    );
    refuseProblems([...call.problems, ...extra.map((one) => `${`limpet backup ${verb}`.trim()} does not take ${one}`)]);
    assertRoot();
    if (verb === 'list') return await list(call);
    assertSystemd();
    const { backUp, reportKilledBackup, setUpBackups, takeAccess } = await loadBackups();
    if (verb === 'setup') await setUpBackups(takeAccess(process.env, repository), screen.out);
    if (flags.has(afterKillFlag)) await reportKilledBackup(screen.out);
    else await backUp(flags.get('--service')?.[0], screen.out);
    return 0;
  },
};

async function list(call: Invocation): Promise<0> {
  const { formatSnapshotTime, listSnapshots, shortIdOf } = await loadBackups();
  const { restic, serverId } = await openRepository(call);
  const [name] = call.flags.get('--service') ?? [];
  const all = (await listSnapshots(restic)).filter(({ service }) => name === undefined || service === name);
  const snapshots = all.map(({ timeMs, ...others }) => ({ ...others, time: new Date(timeMs).toISOString() }));
  const rows = all.map((one) => [
    shortIdOf(one),
    formatSnapshotTime(one),
    one.service,
    one.isComplete ? 'complete' : 'incomplete',
    `${one.server} (${one.server === serverId ? 'this server' : one.host})`,
  ]);
  const table = formatTable(['snapshot', 'time', 'service', 'state', 'server'], rows);
  return printResult(
    call,
    { snapshots },
    rows.length > 0 ? table : [`${restic.name} has no snapshot of ${name ?? 'a service'}`],
  );
}
