import { isDeepStrictEqual } from 'node:util';
import { intended, isInOrder, type Setup } from './differences.ts';
import { drawScript, type Script } from './plan.ts';
import { type ClientOutcome, type Outcome, play } from './play.ts';

/** A fault that hits a whole crowd would fill pages. */
const shownMax = 12;

function* compareClient(node: ClientOutcome, limpet: ClientOutcome, setup: Setup): Generator<string> {
  const allowances = [
    intended['clients that close'],
    ...(node.plan.act.kind === 'pipelines' && node.plan.meetsStop ? [intended.pipelining] : []),
  ];
  for (const [at, expected] of node.requests.entries()) {
    const got = limpet.requests[at];
    if (got === undefined) yield `${expected.id} could not be sent`;
    else if (!isDeepStrictEqual(got, expected) && !allowances.some((allows) => allows(expected, got)))
      yield `${expected.id}: the app saw [${got.app}] and the client got ${got.response}; under Node [${expected.app}] and ${expected.response}`;
  }
  if (isInOrder(node.arrivals) && !isInOrder(limpet.arrivals) && !intended.order(limpet, setup))
    yield `the app got the requests in the order ${limpet.arrivals.map(({ id }) => id)}`;
}

function* compare(node: Outcome, limpet: Outcome, setup: Setup): Generator<string> {
  yield* limpet.failures.slice(0, shownMax / 2);
  for (const [at, client] of node.clients.slice(0, limpet.clients.length).entries()) {
    const found = [...compareClient(client, limpet.clients[at] as ClientOutcome, setup)];
    if (found.length > 0) yield `${JSON.stringify(client.plan)}${found.map((line) => `\n    ${line}`).join('')}`;
  }
  for (const [name, fact] of Object.entries(node.facts))
    if (name in limpet.facts && !isDeepStrictEqual(limpet.facts[name], fact))
      yield `${name}: ${JSON.stringify(limpet.facts[name])}; under Node ${JSON.stringify(fact)}`;
}

function describe({ seed, protocol, lane, scenes, ending }: Script): string {
  const backgrounds = scenes.map(({ background }) => Object.values(background).join(' '));
  return `seed ${seed} (${protocol}, ${lane} lane; ${backgrounds.join(', ')}; ${ending.signal} to ${ending.to})`;
}

/** Plays the seed's script under Node alone, with one node and with several. Returns the differences that are not intended. */
export async function findDifferences(seed: number): Promise<string> {
  const script = drawScript(seed);
  const [node, one, several] = await Promise.all([
    play(script, null),
    play(script, 1),
    play(script, script.severalNodes),
  ]);
  const found = [
    ...node.failures.map((line) => `Node alone: ${line}`),
    ...[...compare(node, one, { nodes: 1, lane: script.lane })].slice(0, shownMax).map((line) => `1 node: ${line}`),
    ...[...compare(node, several, { nodes: script.severalNodes, lane: script.lane })]
      .slice(0, shownMax)
      .map((line) => `${script.severalNodes} nodes: ${line}`),
  ];
  return found.length === 0 ? '' : `${describe(script)}\n${found.map((line) => `  ${line}\n`).join('')}`;
}
