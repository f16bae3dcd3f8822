import { clientCommand, connect, flag, jsonFlag, printResult } from '@limpet/cli-base/line/command';
import { explainUncounted, formatHeaviest, formatSessionLog, formatSessions } from '../output/format-sessions.ts';

export const sessions = clientCommand({
  name: 'sessions',
  usage: 'sessions [--top] [options]',
  summary: 'shows how many sessions each node holds, and the largest',
  about:
    'Shows how many sessions each node holds, how much memory they use, and the size of the session log. With --top, shows the ten largest sessions of the cluster and the size of each attribute.',
  flags: [
    flag('--top', 'Shows the largest sessions and their attributes.'),
    flag('--ids', 'With --top, shows the full ids, which are secret, instead of short hashes.'),
    jsonFlag,
  ],
  examples: [
    ['limpet sessions', 'shows how much memory sessions use'],
    ['limpet sessions --top', 'the largest sessions and their attributes'],
  ],
  async run(call) {
    const ask = await connect(call);
    const status = await ask('status', null);
    const { nodes, sessionLog } = status;
    const uncounted = explainUncounted(status);
    const linesOf = (table: readonly string[]) => [
      ...(uncounted === null ? table : [uncounted]),
      ...formatSessionLog(status),
    ];
    if (call.flags.has('--top')) {
      const found = await ask('sessions', { ids: call.flags.has('--ids') });
      return printResult(call, { ...found, sessionLog }, linesOf(formatHeaviest(found)));
    }
    const shown = nodes.map(({ id, sessions, bytes, memoryBytes, sessionShare }) => ({
      id,
      sessions,
      bytes,
      memoryBytes,
      sessionShare,
    }));
    return printResult(call, { nodes: shown, sessionLog }, linesOf(formatSessions(shown)));
  },
});
