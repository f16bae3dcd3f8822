import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { io } from 'socket.io-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { isReplicated, startRedisWithSentinels } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram } from '../../../packages/session/testing/server.ts';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { killAll } from '../../support/processes.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { forTest } from './servers.ts';

const app = fileURLToPath(new URL('./apps/passport-chat-app.mjs', import.meta.url));

/** Round robin, with nginx's defaults for retries. */
async function startNginx(urls: readonly string[]): Promise<string> {
  const [folder, port] = [temporaryFolder(), await reservePort()];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; error_log errors; events {}
    http {
      access_log off; ${paths.join(' ')}
      upstream site { ${urls.map((url) => `server ${new URL(url).host} fail_timeout=1s;`).join(' ')} }
      server {
        listen 127.0.0.1:${port};
        location / { proxy_pass http://site; }
        location /socket.io/ {
          proxy_pass http://site; proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
        }
      }
    }`,
  );
  const nginx = spawn('nginx', ['-p', folder, '-e', 'errors', '-c', 'nginx.conf'], { stdio: 'ignore' });
  onTestFinished(() => void nginx.kill());
  await waitUntil(() => fetchOnce(`http://127.0.0.1:${port}/me`));
  return `http://127.0.0.1:${port}`;
}

/** The same app under plain node, with connect-redis. */
async function startPlain(sentinels: readonly number[], port: number) {
  const env = { ...process.env, SENTINELS: sentinels.join(), PORT: String(port) };
  const child = spawn(process.execPath, [app], { env, stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const url = `http://127.0.0.1:${port}`;
  await waitUntil(() => fetchOnce(`${url}/me`));
  return { child, port, url };
}

/** The users of one site. Each makes one request at a time, and those who have signed out go on sending their old cookie. */
class Visitors {
  url: string;
  requests = 0;
  /** By the step during which the request ended. */
  readonly failed: Record<string, number> = {};
  readonly wrong: string[] = [];
  step = '';
  readonly #signedIn = new Map<string, Client>();
  readonly #signedOut: string[] = [];
  #isRunning = false;

  constructor(url: string) {
    this.url = url;
  }

  async signIn(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const user = new Client(this.url);
      expect((await user.post(`/in?username=${name}&password=x`)).status).toBe(200);
      this.#signedIn.set(name, user);
    }
  }

  /** Signs in a further user, lets every machine see the session, and signs out. */
  async signOutOne(): Promise<void> {
    await waitUntil(async () => {
      const user = new Client(this.url);
      if ((await user.post('/in?username=leaver&password=x')).status !== 200) return false;
      const cookie = user.cookieHeader;
      for (let count = 0; count < 6; count++) await user.get('/me');
      return (await user.post('/out')).status === 200 && this.#signedOut.push(cookie);
    });
  }

  /** Returns the function that ends the load. */
  startLoad(): () => Promise<unknown> {
    this.#isRunning = true;
    const loops = [...this.#signedIn].map(([name, user]) =>
      this.#repeat(name, `200 ${name}`, (turn) =>
        turn % 3 === 0 ? user.post(`${this.url}/say?text=${turn}`) : user.get(`${this.url}/me`),
      ),
    );
    const oldCookie = (turn: number) => ({ cookie: this.#signedOut[turn % this.#signedOut.length] ?? '' });
    const ask = (turn: number) => fetchOnce(`${this.url}/me`, { headers: oldCookie(turn) });
    loops.push(this.#repeat('a user who has signed out', '401 Unauthorized', ask));
    const stop = (): Promise<unknown> => {
      this.#isRunning = false;
      return Promise.all(loops);
    };
    onTestFinished(async () => void (await stop()));
    return stop;
  }

  async #repeat(who: string, expected: string, send: (turn: number) => ReturnType<Client['get']>): Promise<void> {
    for (let turn = 0; this.#isRunning; turn++) {
      const response = await send(turn).catch(() => null);
      this.requests += 1;
      if (response?.status !== 200 && response?.status !== 401)
        this.failed[this.step] = (this.failed[this.step] ?? 0) + 1;
      else if (`${response.status} ${response.body}` !== expected)
        this.wrong.push(`${this.step}: ${who} got ${response.status} ${response.body}`);
      await spanOf(50);
    }
  }
}

describe.skipIf(!hasProgram('redis-server') || !hasProgram('nginx'))('from one machine to three', () => {
  test('signs nobody out and undoes no sign-out through a kill, a failover and a deploy', async ({ annotate }) => {
    const names = Array.from({ length: 8 }, (_, at) => `user${at}`);
    const keys = join(temporaryFolder(), 'keys');
    writeFileSync(keys, 'the session key of all three machines\n', { mode: 0o600 });
    const flags = ['--secret-file', keys, '--trust-proxy', 'loopback'];
    const first = await startCluster({ app, nodes: 2, flags });
    const ours = new Visitors(first.url);
    await ours.signIn(...names);
    await ours.signOutOne();
    await first.stop();

    const redis = await forTest(startRedisWithSentinels());
    const shared = { app, nodes: 1, flags: [...flags, '--all-machines'], env: { LIMPET_STORE: redis.url } };
    const machines: SpawnedCluster[] = [await startCluster({ ...shared, folder: first.folder })];
    machines.push(await startCluster(shared), await startCluster(shared));
    ours.url = await startNginx(machines.map(({ url }) => url));
    const sentinels = redis.servers.slice(2).map(({ port }) => port);
    const plain = await Promise.all(machines.map(async () => startPlain(sentinels, await reservePort())));
    const theirs = new Visitors(await startNginx(plain.map(({ url }) => url)));
    await theirs.signIn(...names);

    const sites = [ours, theirs];
    const heard = Array.from({ length: 3 }, () => {
      const socket = io(ours.url, { transports: ['websocket'], forceNew: true, reconnectionDelay: 200 });
      onTestFinished(() => void socket.close());
      const lines = new Set<string>();
      socket.on('line', (line) => lines.add(line));
      return lines;
    });
    const speaker = new Client(machines[1]?.url ?? '');
    await speaker.post('/in?username=speaker&password=x');
    const stops = sites.map((site) => site.startLoad());
    async function run(step: string, action: () => unknown): Promise<void> {
      for (const site of sites) site.step = step;
      await action();
      for (const site of sites) await site.signOutOne();
      const goal = ours.requests + 300;
      await waitUntil(() => ours.requests > goal, { what: `requests after ${step}` });
      const isHeard = async () => (await speaker.post(`/say?text=${step}`)) && heard.every((lines) => lines.has(step));
      await waitUntil(isHeard, { what: `every socket to hear a line after ${step}`, every: 200 });
    }

    await run('calm', () => {});
    await run('kill', () => {
      killAll(machines.shift()?.pids() ?? []);
      plain.shift()?.child.kill('SIGKILL');
    });
    await run('failover', async () => {
      // Redis itself loses what its replica lacks. On a busy machine the Sentinels may change the master meanwhile.
      await waitUntil(async () => isReplicated(await redis.masterOf('')), { what: 'the replica to have everything' });
      const master = await redis.masterOf('');
      master.signal('SIGKILL');
      await waitUntil(async () => (await redis.masterOf('')) !== master, { what: 'a new master', every: 200 });
    });
    await run('deploy', async () => {
      for (const machine of machines) await operate(machine, 'deploy', app, '--name', 'second', '--over', '1s');
      for (const { child, port } of plain) {
        child.kill();
        await once(child, 'exit');
        await startPlain(sentinels, port);
        // nginx avoids a server for `fail_timeout`, and would have none left.
        await spanOf(2_500);
      }
    });
    await Promise.all(stops.map((stop) => stop()));

    const describeSite = ({ requests, failed, wrong }: Visitors): string =>
      `${requests} requests, failed ${JSON.stringify(failed)}, ${wrong.length} with the wrong user`;
    await annotate(`Limpet: ${describeSite(ours)}; connect-redis: ${describeSite(theirs)}`);
    expect(ours.wrong).toEqual([]);
    expect([ours.failed['calm'], ours.failed['deploy']]).toEqual([undefined, undefined]);
  }, 600_000);
});
