import type { HeaviestResult, Status } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { formatHeaviest, formatSessionLog, formatSessions } from '../output/format-sessions.ts';

export const sessions: Command = {
  name: 'sessions',
  usage: 'sessions [--top] [options]',
  summary: 'shows how many sessions each node holds, and the largest',
  about:
    'Shows how many sessions each node holds, how much memory they use, and the size of the session log. With --top, shows the ten largest sessions of the cluster and the size of each attribute.',
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [
    { flag: '--top', kind: 'switch', placeholder: '', means: 'Shows the largest sessions and their attributes.' },
    {
      flag: '--ids',
      kind: 'switch',
      placeholder: '',
      means: 'With --top, shows full ids instead of short hashes. An id gives access to its session.',
    },
    jsonFlag,
  ],
  examples: [
    ['limpet sessions', 'how much of the memory sessions take'],
    ['limpet sessions --top', 'the largest sessions and their attributes'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const asJson = call.flags.has('--json');
    const { nodes, sessionLog } = (await askCluster(runDir, 'status', null)) as Status;
    const log = formatSessionLog(sessionLog);
    if (call.flags.has('--top')) {
      const found = (await askCluster(runDir, 'sessions', { ids: call.flags.has('--ids') })) as HeaviestResult;
      call.screen.lines(asJson ? [JSON.stringify({ ...found, sessionLog })] : [...formatHeaviest(found), ...log]);
      return 0;
    }
    const shown = nodes.map(({ id, sessions, bytes, memoryBytes, sessionShare }) => ({
      ...{ id, sessions, bytes, memoryBytes, sessionShare },
    }));
    call.screen.lines(asJson ? [JSON.stringify({ nodes: shown, sessionLog })] : [...formatSessions(shown), ...log]);
    return 0;
  },
};
