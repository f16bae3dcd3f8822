import { clientCommand, connect, jsonFlag, usageError } from '@limpet/cli-base/line/command';
import { readDestination, readSecretArgument, readTarget, sessionIdAdvice } from '@limpet/cli-base/line/flag-values';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { count } from '@limpet/cli-base/terminal/units';
import { verdicts } from '@limpet/core';

export const scale = clientCommand({
  name: 'scale',
  usage: 'scale <n> [--json]',
  summary: 'changes the number of nodes while the site keeps serving',
  about:
    'Added nodes get their share of the sessions. When scaling down, drained nodes go first, and then the newest, one at a time. The command returns when the sessions have moved. You cannot scale while a deploy of several nodes is in progress.',
  words: [1, 1],
  wordName: 'a number of nodes',
  examples: [
    ['limpet scale 6', 'adds n5 and n6 to a cluster of four'],
    ['limpet scale 3', 'n6, n5 and n4 hand over their sessions and exit'],
  ],
  async run(call) {
    const [word = ''] = call.words;
    const nodes = /^[1-9]\d{0,2}$/.test(word) ? Number(word) : 0;
    if (nodes < 1 || nodes > 256) throw usageError(`"${word}" is not a valid number of nodes: 1 to 256`);
    return runToCompletion(call, {
      question: 'scale',
      endsWorkers: true,
      body: { nodes },
      ...verdicts.scale(nodes),
      describe: (status) => `${count(status.ring.length, 'node')} in service · ${describeMove(status)}`,
      done: `the cluster has ${count(nodes, 'node')}`,
    });
  },
});

export const weight = clientCommand({
  name: 'weight',
  usage: 'weight <node|upstream> <number> [--json]',
  summary: 'gives a node or upstream more or fewer users than the others',
  about:
    'A node with weight 2 gets twice as many users as one with the default weight 1. Limpet moves only as many sessions as needed, with their data. For an upstream, the weight sets the share of new users, and may be 0. A node keeps its weight until you stop the cluster.',
  words: [2, 2],
  wordName: 'a node or upstream and its weight',
  examples: [
    ['limpet weight n1 0.5', 'half as many users as the others'],
    ['limpet weight n1 1', 'restores the default'],
    ['limpet weight shop/n2 0', 'no new users for this upstream'],
  ],
  async run(call) {
    const node = await readTarget(call);
    const [, written = ''] = call.words;
    const value = /^\d{1,3}(\.\d{1,3})?$/.test(written) ? Number(written) : null;
    if (value === null) throw usageError(`"${written}" is not a weight: pass a number such as 2 or 0.5`);
    return runToCompletion(call, {
      question: 'weigh',
      body: { node, weight: value },
      isDone: ({ nodes, settled }) => !nodes.some(({ id }) => id === node) || settled,
      describe: () => 'sessions move',
      done: `${node} has weight ${value}`,
    });
  },
});

export const move = clientCommand({
  name: 'move',
  usage: 'move <cookie or id> --to <node|version|home> [--json]',
  summary: "puts one user's sessions on a node or a version of the app",
  about: `Moves one user, with their sessions, to a node or a version. The user stays there after a sign-in, a sign-out or a restart of the node, until you stop the cluster. While the node is down, another node with the same version serves the user. --to home undoes the move. ${sessionIdAdvice}`,
  words: [1, 1],
  wordName: 'a cookie or an id',
  flags: [{ flag: '--to', kind: 'value', placeholder: '<place>', means: 'A node, a version, or home.' }, jsonFlag],
  examples: [
    ["limpet move 'JSESSIONID=EGq0…' --to n3", 'moves a user to the node that you are debugging'],
    ['limpet move - --to home < cookie.txt', 'returns the user to the node that hashing selects'],
  ],
  async run(call) {
    const to = readDestination(call);
    const session = await readSecretArgument(call);
    const ask = await connect(call);
    await ask('put', { session, to });
    return runToCompletion(call, {
      isDone: ({ settled }) => settled,
      describe: () => 'moving the sessions of the user',
      done: to.kind === 'home' ? 'the user is back on the default node' : `the user is on ${to.name}`,
    });
  },
});
