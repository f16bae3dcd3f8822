import { afterEach, expect, test } from 'vitest';
import { get, raw } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

test('runs no POST twice, and none that it reports as not executed, while upstreams die and return', async () => {
  let running = 0;
  const respond = (_: unknown, response: { end(text: string): unknown }): void => {
    running += 1;
    setTimeout(() => {
      running -= 1;
      response.end('done');
    }, 5);
  };
  const programs = [await rig.run('n1', respond), await rig.run('n2', respond), await rig.run('n3', respond)];
  const [port] = await rig.serve([poolOf(programs)]);
  const told = new Map<string, string>();
  let isOver = false;
  const user = async (name: string): Promise<void> => {
    for (let at = 0; !isOver; at++) {
      const id = `${name}-${at}`;
      const { status, body } = await raw(port, `${get('/', [`Content-Length: ${id.length}`], 'POST')}${id}`);
      told.set(id, status === 200 ? 'done' : (/"outcome":"([a-z-]+)"/.exec(body)?.[1] ?? `${status}`));
    }
  };
  const users = Array.from({ length: 10 }, (_, at) => user(`u${at}`));
  for (let round = 0; round < 3; round++) {
    for (const program of programs) {
      const before = told.size;
      while (told.size < before + 30 || running === 0) await new Promise((resolve) => setImmediate(resolve));
      await program.die();
      await program.listen();
    }
  }
  isOver = true;
  await Promise.all(users);
  const ran = programs.flatMap(({ received }) => received.map(({ body }) => body));
  expect(new Set(ran).size).toBe(ran.length);
  const idsOf = (outcome: string) => [...told].filter(([, one]) => one === outcome).map(([id]) => id);
  expect(idsOf('done').filter((id) => !ran.includes(id))).toEqual([]);
  expect(idsOf('not-executed').filter((id) => ran.includes(id))).toEqual([]);
  expect(idsOf('done').length + idsOf('unknown').length + idsOf('not-executed').length).toBe(told.size);
  expect(idsOf('unknown').length).toBeGreaterThan(0);
});
