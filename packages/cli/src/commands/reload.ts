import { clientCommand, connect, printResult } from '@limpet/cli-base/line/command';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { count } from '@limpet/cli-base/terminal/units';
import { findFailedMainNode, verdicts } from '@limpet/core';
import { formatReload, isLeftSetting } from '../output/format-events.ts';
import { describeReleaseConfig, findReleaseService } from '../output/release-settings.ts';

export const reload = clientCommand({
  name: 'reload',
  usage: 'reload [options]',
  summary: 'applies changed settings and changed code',
  about:
    'The cluster rereads its configuration and environment files and applies the changes, at once or by a rolling restart. It also restarts the nodes if a module that the app has loaded has changed. The command waits for the restart, and fails if a node does not start, or if a rollback or a second version keeps it from applying a setting. A rolling restart gives running requests --drain-time to finish, and makes WebSocket and event stream clients reconnect. Settings that cannot change while the cluster is running are reported and keep their values. An invalid configuration changes nothing. SIGHUP does the same for a cluster without a terminal. After you change other files, such as templates, use `limpet restart`.',
  examples: [
    ['limpet reload', 'after you have changed limpet.config.json or the code'],
    ['limpet reload --run-dir /var/lib/shop/limpet --json', 'another cluster, as JSON'],
  ],
  async run(call) {
    const ask = await connect(call);
    const differences = await ask('reload', null);
    const lines = [...formatReload(differences)];
    // A supervisor of an earlier version lacks the query.
    const config = await ask('release-config', null).catch(() => null);
    if (config !== null)
      lines.splice(
        1,
        0,
        `  configuration file: ${describeReleaseConfig(config.file, findReleaseService(config.folder))}`,
      );
    const startsWorkers = differences.some(({ takes, isLeft }) => !isLeft && ['restart', 'scale'].includes(takes));
    const status = await ask('status', null);
    if (differences.length === 0 && status.nodes.length > 0)
      lines.push(
        '  Limpet has compared the settings and the loaded modules. If you have changed other files, run limpet restart',
      );
    // A script must not go on to withdraw a password that the workers still use.
    const codeIfDone = differences.some(isLeftSetting) ? 1 : 0;
    if (!startsWorkers && findFailedMainNode(status) === null)
      return printResult(call, { differences }, lines) || codeIfDone;
    if (!call.flags.has('--json')) call.screen.lines(lines);
    const code = await runToCompletion(call, {
      endsWorkers: true,
      fields: { differences },
      ...verdicts.reload(),
      describe: (now) =>
        `${now.restarts.length > 0 ? `${count(now.restarts.length, 'node')} left to restart · ` : ''}${describeMove(now)}`,
      done: 'all nodes serve',
    });
    return code || codeIfDone;
  },
});
