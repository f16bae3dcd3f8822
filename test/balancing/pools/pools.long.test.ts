import { randomUUID } from 'node:crypto';
import { Agent, createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { Client, keptConnections } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { isRunning } from '../../support/processes.ts';
import { killSupervisor, startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close();
    server.closeAllConnections();
  }
});

/** A program with sessions of its own: whoever comes with the id of another one begins anew. */
async function run(name: string): Promise<string> {
  const sessions = new Map<string, number>();
  const server = createServer((request, response) => {
    const given = /JSESSIONID=([^;]+)/.exec(request.headers.cookie ?? '')?.[1] ?? '';
    const id = sessions.has(given) ? given : randomUUID();
    if (id !== given) response.setHeader('Set-Cookie', `JSESSIONID=${id}; Path=/`);
    const visits = (sessions.get(id) ?? 0) + 1;
    sessions.set(id, visits);
    response.end(`${name} ${visits}`);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `${name}=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a cluster without an app loses no upstream's session when both balancers and the supervisor are killed", async () => {
  const options = {
    upstreams: [await run('n1'), await run('n2')],
    balancers: 2,
    flags: ['--stickiness', 'learn;cookie=JSESSIONID'],
  };
  const first = await startCluster(options);
  // A new connection for each request: any balancer may get it.
  const users = Array.from({ length: 20 }, () => new Client(first.url, keptConnections(new Agent())));
  const homes = new Map<Client, string>();
  let visits = 0;
  const visit = async (): Promise<void> => {
    visits += 1;
    for (const user of users) {
      const [node = '', count] = (await user.get('/')).body.toString().split(' ');
      if (!homes.has(user)) homes.set(user, node);
      expect([node, count]).toEqual([homes.get(user), String(visits)]);
    }
  };
  const killBalancer = async (cluster: SpawnedCluster, at: number): Promise<void> => {
    const pid = Number((await cluster.status()).balancers[at]?.pid);
    process.kill(pid, 'SIGKILL');
    await waitUntil(() => !isRunning(pid), { what: 'the end of a balancer' });
    await visit();
    const isBack = async () => (await cluster.status()).balancers.every(({ health }) => health === 'alive');
    await waitUntil(isBack, { what: 'both balancers' });
    await visit();
  };
  await visit();
  await visit();
  expect(new Set(homes.values())).toEqual(new Set(['n1', 'n2']));
  await killBalancer(first, 0);

  expect((await fetch(new URL('/readyz', first.adminUrl))).status).toBe(200);
  await killSupervisor(first);
  await visit();
  const second = await startAgain(first, options);
  expect(second.url).toBe(first.url);
  await visit();
  // With it the last one that has learned it from answers, and all is known from hearsay.
  await killBalancer(second, 1);

  const scaled = await runLimpet(['scale', '3', '--run-dir', second.runDir]);
  expect([scaled.code, scaled.stderr]).toEqual([1, expect.stringContaining('this cluster runs no app')]);
  expect((await runLimpet(['stop', '--run-dir', second.runDir])).code).toBe(0);
  expect([...first.pids(), ...second.pids()]).toEqual([]);
});
