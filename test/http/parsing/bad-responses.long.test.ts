import { afterEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';
import { tokensOf, valuesOf } from '../rig/strict-reader.ts';
import { badResponses, type Fate, hiddenByParser } from './bad-responses.ts';
import { Oracle } from './oracle.ts';

let rig: Rig;
afterEach(() => rig.close());

async function start(lane: 'fast' | 'careful', isPool: boolean): Promise<void> {
  rig = isPool ? await Rig.startPool({ lane }) : await Rig.start({ welcome: { lane } });
  // Every answer to `/kind/<n>` is bad in its way; to anything else, and to the next request, it is a good one.
  rig.upstream.script = (got, connection) => {
    const kind = badResponses[Number(/^\/kind\/(\d+)$/.exec(got.target)?.[1] ?? -1)];
    if (kind === undefined) respondWithTarget(got, connection);
    else kind.send(got, connection);
  };
}

/** What the client has got, as a fate. */
function fateOf(client: RawClient): Fate | string {
  const { finals, rest } = client.responses;
  const [response] = finals;
  if (response === undefined) return client.isClosed && rest === 'incomplete' ? 'cut' : client.text;
  const { status, body, fields } = response;
  if (status !== 502) return { status, body };
  const isOurs =
    valuesOf(fields, 'content-type')[0] === 'application/problem+json' && /LIMPET_(?:UNKNOWN|EXECUTED)/.test(body);
  return isOurs ? 'refused' : client.text;
}

/** One bad answer to a client, then a good request on the same connection, or on a new one where that is closed. */
async function meet(
  at: number,
  method: string,
): Promise<{ fate: Fate | string; next: string | undefined; text: string }> {
  const client = rig.client();
  client.methods.push(method, 'GET');
  client.send(request(`/kind/${at}`, [], method));
  await client.finals(1);
  const fate = fateOf(client);
  const isClosing = client.responses.finals.some(({ fields }) => tokensOf(fields, 'connection').includes('close'));
  if (client.isClosed || isClosing) {
    const { response } = await rig.ask(request(`/next/${at}`));
    return { fate, next: response?.body, text: client.text };
  }
  client.send(request(`/next/${at}`));
  return { fate, next: (await client.finals(2))[1]?.body, text: client.text };
}

/** Good requests of others on a connection of their own, until told to stop. Gives how many. */
async function standBy(name: string, isOver: () => boolean): Promise<number> {
  const client = rig.client();
  let asked = 0;
  while (!isOver()) {
    asked += 1;
    client.methods.push('GET');
    client.send(request(`/bystander/${name}/${asked}`));
    const response = (await client.finals(asked))[asked - 1];
    expect([response?.status, response?.body]).toEqual([200, `GET /bystander/${name}/${asked}`]);
  }
  return asked;
}

/** Under load a connection is used again at once, and the late bytes would meet another request. So this one runs while nothing else does. */
const needsQuiet = 'an answer to nothing, on an idle connection';

async function meetInQuiet(at: number, method: string): ReturnType<typeof meet> {
  const client = rig.client();
  client.methods.push(method);
  client.send(request(`/kind/${at}`, [], method));
  await client.finals(1);
  await until(() => rig.upstream.connections.some(({ isClosed, last }) => isClosed && last.includes(`/kind/${at} `)));
  const { response } = await rig.ask(request(`/next/${at}`));
  return { fate: fateOf(client), next: response?.body, text: client.text };
}

/** What a program in a pool says that knows of no ids: answers like any other. */
const withoutIds: { readonly [name: string]: Fate } = {
  'no request id': { status: 200, body: 'secret' },
  "another request's id": { status: 200, body: 'secret' },
  'two ids, one of them its own': { status: 200, body: 'ok' },
  'a verdict that is none': { status: 200, body: 'ok' },
};

test.each(['fast', 'careful', 'pool', 'careful pool'] as const)(
  'refuses, cuts or unambiguously reads each bad response of a worker, and mixes up no good ones: %s',
  async (way) => {
    const lane = way.startsWith('careful') ? 'careful' : 'fast';
    const isPool = way.endsWith('pool');
    await start(lane, isPool);
    expect(badResponses).toHaveLength(126);
    let isOver = false;
    const bystanders = ['a', 'b', 'c'].map((name) => standBy(name, () => isOver));
    const isQuiet = (name: string): boolean => name === needsQuiet;
    const met = await Promise.all(
      badResponses.map(({ name, method }, at) => (isQuiet(name) ? null : meet(at, method))),
    );
    isOver = true;
    for (const asked of await Promise.all(bystanders)) expect(asked).toBeGreaterThan(0);
    for (const [at, { name, method }] of badResponses.entries())
      if (isQuiet(name)) met[at] = await meetInQuiet(at, method);
    for (const [at, { name, fate }] of badResponses.entries()) {
      const known = isPool ? (withoutIds[name] ?? fate) : fate;
      const expected = lane === 'fast' && hiddenByParser.has(name) ? 'refused' : known;
      expect([met[at]?.fate, met[at]?.next], name).toEqual([expected, `GET /next/${at}`]);
      const isItsOwn = isPool && name in withoutIds;
      const hidden = isItsOwn ? /limpet-/i : /EVIL|secret|EXTRA|limpet-(?:request|view|verdict)/i;
      expect(met[at]?.text, name).not.toMatch(hidden);
    }
    const late = badResponses.findIndex(({ name }) => name === '1,500 lines, the cookie last');
    expect(met[late]?.text).toContain('\r\nSet-Cookie: late=1\r\n');
    // Whatever connection is still open to the worker, a request on it is what its client sent, and its answer is its own.
    const oracle = new Oracle(rig);
    await oracle.meetVictims();
    oracle.close();
    expect(rig.upstream.connections.filter(({ fault }) => fault !== null)).toEqual([]);
    expect(rig.failures).toEqual([]);
  },
);
