import { afterEach, describe, expect, test, vi } from 'vitest';
import { request } from '../rig/duties.ts';
import { Rig } from '../rig/rig.ts';

/** When a connection to an external upstream is used again. The fast lane's own connections must decide as undici does. */

let rig: Rig;
afterEach(() => {
  vi.restoreAllMocks();
  return rig.close();
});

/** How many connections two requests take whose responses have this head. */
async function countConnections(
  lane: 'fast' | 'careful',
  first: string,
  head: string,
  between = () => {},
): Promise<number> {
  rig = await Rig.startPool({ lane });
  const used = new Set<unknown>();
  rig.upstream.script = (_, connection) => {
    used.add(connection);
    connection.send(`${head}\r\n\r\n`);
  };
  const status = Number(head.split(' ')[1]);
  expect((await rig.ask(first)).response?.status).toBe(status);
  between();
  expect((await rig.ask(request('/second', [], 'POST'))).response?.status).toBe(status);
  return used.size;
}

const empty = 'HTTP/1.1 200 OK\r\nContent-Length: 0';
const kept = `${empty}\r\nKeep-Alive: timeout=60`;

describe.each(['fast', 'careful'] as const)('external upstream, %s lane', (lane) => {
  test.each([
    [kept, 1],
    [`${empty}\r\nConnection: close`, 2],
    [`${empty}\r\nKeep-Alive: timeout=2, max=100`, 2],
    [kept.replace('1.1', '1.0'), 2],
    [`${kept.replace('1.1', '1.0')}\r\nConnection: Keep-Alive`, 1],
    ['HTTP/1.1 204 No Content\r\nContent-Length: 5', 2],
  ])('serves two requests whose responses have %j over %i connections', async (head, connections) => {
    expect(await countConnections(lane, request('/first'), head)).toBe(connections);
  });

  test.each([request('/', [], 'HEAD'), request('/', ['Content-Length: 2'], 'GET', 'ab')])(
    'gets a new connection after %j',
    async (first) => {
      expect(await countConnections(lane, first, kept)).toBe(2);
    },
  );
});

test.each([
  [empty, 1_500, 2],
  [kept, 1_500, 1],
  [kept, 58_000, 2],
])(
  'after the response %j and %i idle ms, an external upstream has had %i connections',
  async (head, idleMs, connections) => {
    const now = performance.now.bind(performance);
    const wait = () => void vi.spyOn(performance, 'now').mockImplementation(() => now() + idleMs);
    expect(await countConnections('fast', request('/first'), head, wait)).toBe(connections);
  },
);

test('reaches an external upstream by its host name', async () => {
  rig = await Rig.startPool({ lane: 'fast' }, 'localhost');
  expect((await rig.ask(request('/named'))).response?.body).toBe('GET /named');
});
