import type { HeaviestResult, Status } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { formatHeaviest, formatSessionLog, formatSessions } from '../output/format-sessions.ts';

export const sessions: Command = {
  name: 'sessions',
  usage: 'sessions [--top] [options]',
  summary: 'shows how many sessions each node holds, and the heaviest',
  about:
    'Shows for each node how many sessions it holds and how much of its memory they take, and the size of the session log. With --top the ten heaviest sessions of the cluster, with the bytes of each attribute as the nodes name them in their output.',
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [
    { flag: '--top', kind: 'switch', placeholder: '', means: 'The heaviest sessions instead, attribute by attribute.' },
    {
      flag: '--ids',
      kind: 'switch',
      placeholder: '',
      means: 'With --top: whole ids instead of short hashes. Whoever has an id has the session.',
    },
    jsonFlag,
  ],
  examples: [
    ['limpet sessions', 'how much of the memory sessions take'],
    ['limpet sessions --top', 'which sessions are heavy, and by what'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const asJson = call.flags.has('--json');
    const { nodes, sessionLog } = (await askCluster(runDir, 'status', null)) as Status;
    const log = formatSessionLog(sessionLog);
    if (call.flags.has('--top')) {
      const found = (await askCluster(runDir, 'sessions', { ids: call.flags.has('--ids') })) as HeaviestResult;
      for (const line of asJson ? [JSON.stringify({ ...found, sessionLog })] : [...formatHeaviest(found), ...log])
        call.screen.out(line);
      return 0;
    }
    const shown = nodes.map(({ id, sessions, bytes, memoryBytes, sessionShare }) => ({
      ...{ id, sessions, bytes, memoryBytes, sessionShare },
    }));
    for (const line of asJson ? [JSON.stringify({ nodes: shown, sessionLog })] : [...formatSessions(shown), ...log])
      call.screen.out(line);
    return 0;
  },
};
