import { expect } from 'vitest';
import { startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { fetchOnce } from '../../support/client.ts';
import { type AccountMachine, startWithLimpet } from './account-machines.ts';
import { forTest, urlOf, writeClientModule } from './servers.ts';

/** Users sign out at the other machine, and then the store restarts. `order` is that of a browser's cookies. */
export async function expectSignOutsOutlastRestart(kind: string, order: readonly string[]): Promise<void> {
  const server = await forTest(kind === 'memcached' ? startMemcached() : startRedis());
  const url = kind === 'memcached' ? `memcached://127.0.0.1:${server.port}` : urlOf(server);
  const store = kind.includes('client') ? writeClientModule(server, 'ioredis', `new library('${url}')`) : url;
  const [a, b] = [await startWithLimpet(['--store', store]), await startWithLimpet(['--store', store])];
  function openClient(headers: Record<string, string>) {
    const jar = new Map<string, string>();
    async function ask(machine: AccountMachine, route: string): Promise<string> {
      const cookie = [...jar.values()].join('; ');
      const response = await fetchOnce(`${machine.url}/${route}`, { headers: { ...headers, cookie } });
      for (const line of response.headers['set-cookie'] ?? [])
        jar.set(line.replace(/=.*/, ''), line.replace(/;.*/, ''));
      return response.body;
    }
    return { jar, ask };
  }
  const openBrowser = () => openClient({ 'accept-language': 'en' });
  const [open, closed, program] = [openBrowser(), openBrowser(), openClient({})];
  const [leaving, staying] = [
    [open, closed, program],
    [openBrowser(), openClient({})],
  ];
  for (const { ask } of leaving) await ask(a, 'in?user=ann');
  for (const { ask } of staying) await ask(a, 'in?user=bob');
  expect(await program.ask(b, 'me')).toBe('ann');
  expect([...open.jar.keys()]).toEqual(order);
  expect([...program.jar.keys()]).toEqual(kind === 'a Redis URL' ? order : ['connect.sid']);
  for (const { ask } of leaving) expect(await ask(b, 'out')).toBe('out');
  closed.jar.delete('JSESSIONID-last');
  await server.restart();
  for (const { ask } of leaving) expect([await ask(a, 'me'), await ask(b, 'me')]).toEqual(['nobody', 'nobody']);
  // Only a worker that is told of ends writes its sessions back.
  for (const { ask } of staying) expect(await ask(a, 'me')).toBe(kind === 'a Redis URL' ? 'bob' : 'nobody');
}
