import { clientCommand, findRunDir, flag, usageError } from '@limpet/cli-base/line/command';

const outcomes = ['complete', 'incomplete', 'failed'] as const;

export const notify = clientCommand({
  name: 'notify',
  usage: 'notify --test [options]',
  summary: 'sends a test message with the --notify command',
  about:
    "Runs the command of --notify once with a test message, with the same user, folder and variables as a real notification. It shows the command's output and exit code, and exits 1 if the command fails. It needs a running cluster or an installed service, which may be stopped.",
  flags: [
    flag('--test', 'Sends the test message.'),
    { ...flag('--send', 'Sends the messages that the supervisor has recorded.'), isHidden: true },
    { ...flag('--backup <outcome>', 'Reports the outcome of a backup.'), isHidden: true },
  ],
  examples: [
    ['limpet notify --test', 'checks that notifications reach you'],
    ['limpet notify --test --service blog', 'for one of several services'],
  ],
  async run(call) {
    const { flags } = call;
    const { reportBackup, sendRecorded, sendTest } = await import('../notify/outside-supervisor.ts');
    // The variables may be so wrong that the start has failed for them.
    if (flags.has('--send')) return await sendRecorded(flags.get('--run-dir')?.[0] ?? '');
    const runDir = await findRunDir(call);
    if (flags.has('--test')) return await sendTest(call, runDir);
    const outcome = outcomes.find((one) => one === flags.get('--backup')?.[0]);
    if (outcome === undefined)
      throw usageError(
        'limpet notify needs --test. To set the command, pass --notify to limpet start or to limpet service install',
      );
    return await reportBackup(call, runDir, outcome);
  },
});
