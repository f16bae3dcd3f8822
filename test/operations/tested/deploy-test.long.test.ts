import { once } from 'node:events';
import { chownSync, existsSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { isRunning, killAll } from '../../support/processes.ts';
import { killSupervisor, pidsOf, startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { beginTest, limpet, startUsers, tlsFlags, writeShop } from './shop.ts';

const startShop = (...flags: readonly string[]) => startCluster({ app: writeShop('a'), nodes: 2, flags });
const failure = (text: string, code = 1) => ({ code, stderr: expect.stringContaining(text) });

describe('the address of a test', () => {
  test.each([
    ['TLS', tlsFlags],
    ['the PROXY protocol', () => ['--trust-proxy', '127.0.0.1', '--proxy-protocol', 'on']],
  ])('takes a sign-in with a Secure cookie, and a WebSocket, on a site with %s', async (_, flags) => {
    const app = writeShop('b', { cookie: { secure: true, domain: 'shop.example' } });
    const { url, client, end } = await beginTest(await startShop(...flags()), app);
    const { headers } = await client.post('/sign-in', '', { headers: { origin: url } });
    expect(headers.location).toBe(`${url}/`);
    expect(headers['set-cookie']?.find((line) => line.startsWith('connect.sid'))).not.toMatch(/Secure|Domain/);
    expect((await client.get('/')).json()).toEqual({ code: 'b', user: 'ada' });
    expect(String((await once(new WebSocket(url), 'message'))[0])).toBe('b');
    await end(1);
  });
});

describe('a tested version', () => {
  test('gets no user, no job and no port of the app, even while all other nodes are down', async () => {
    const extraPort = await reservePort();
    const cluster = await startCluster({ app: writeShop('a', { extraPort }), nodes: 1 });
    const { client, end } = await beginTest(cluster, writeShop('b', { extraPort }), '--over', '0s');
    const stopUsers = await startUsers([cluster]);
    const killed = operate(cluster, 'kill', 'n1', '--for', '2s');
    await waitUntil(async () => (await cluster.status()).lastDeaths.length > 0);
    expect((await client.get('/process')).json().hasJob).toBe(false);
    await killed;
    await cluster.settled();
    expect(await stopUsers()).toEqual(['a']);
    expect((await fetchOnce(`http://127.0.0.1:${extraPort}`)).body).toBe('a');
    await end(1);
  });

  test('ends with a killed command, and with a stop of the cluster', async () => {
    const cluster = await startShop();
    const { deploy, workerPid, commandPid } = await beginTest(cluster, writeShop('b'));
    deploy.kill('SIGKILL');
    await waitUntil(async () => (await cluster.status()).lastRecall !== null);
    await waitUntil(() => ![workerPid, commandPid].some(isRunning));
    const { ended } = await beginTest(cluster, writeShop('b'));
    expect([await cluster.stop(), (await ended()).code, cluster.pids()]).toEqual([0, 1, []]);
  });

  test.each(['its worker hangs', 'the command is killed too'])('ends with a killed supervisor if %s', async (kind) => {
    const cluster = await startShop();
    const ofSite = cluster.pids();
    const { deploy, workerPid, commandPid } = await beginTest(cluster, writeShop('b'));
    const ofTest = cluster.pids().filter((pid) => !ofSite.includes(pid));
    process.kill(kind === 'its worker hangs' ? workerPid : Number(deploy.pid), 'SIGSTOP');
    await killSupervisor(cluster);
    if (kind !== 'its worker hangs') deploy.kill('SIGKILL');
    await waitUntil(() => ![...ofTest, workerPid, commandPid].some(isRunning));
    const again = await startAgain(cluster, { app: writeShop('a'), nodes: 2 });
    expect((await fetchOnce(again.url)).json().code).toBe('a');
    expect(existsSync(join(cluster.runDir, 'tested-version'))).toBe(false);
  });

  test('is not loaded by a reload, during its test or after it has failed', async () => {
    const app = writeShop('a');
    const cluster = await startCluster({ app, nodes: 2 });
    const before = await pidsOf(cluster);
    writeShop('bad', {}, dirname(app));
    const { client, end } = await beginTest(cluster);
    expect((await client.get('/')).json().code).toBe('bad');
    await limpet(cluster, 'reload');
    await end(1);
    await limpet(cluster, 'reload');
    expect(await pidsOf(cluster)).toEqual(before);
  });

  test('is deployed wherever the link points by then, and does not serve after a crash in its test', async () => {
    const link = join(temporaryFolder(), 'current');
    const release = (code: string): void => {
      rmSync(link, { force: true });
      symlinkSync(dirname(writeShop(code)), link);
    };
    release('a');
    const options = { app: join(link, 'app.mjs'), nodes: 2, flags: ['--keep-deploy'] };
    const cluster = await startCluster(options);
    release('b');
    const { end } = await beginTest(cluster, '--over', '0s');
    release('untested');
    expect([(await end(0)).code, (await fetchOnce(cluster.url)).json().code]).toEqual([0, 'b']);
    await beginTest(cluster);
    await waitUntil(() => {
      killAll(cluster.pids());
      return cluster.pids().length === 0;
    });
    expect((await fetchOnce((await startAgain(cluster, options)).url)).json().code).toBe('b');
  });
});

describe('limpet deploy --test', () => {
  test('refuses one node unless two processes are accepted, and refuses an empty command', async () => {
    const cluster = await startCluster({ app: writeShop('a'), nodes: 1 });
    expect(await limpet(cluster, 'deploy', '--test', 'touch ran')).toMatchObject(failure('a second process'));
    expect(await limpet(cluster, 'deploy', '--test', ' ')).toMatchObject(failure('needs a command', 2));
    expect(await limpet(cluster, 'deploy', '--test-timeout', '1m')).toMatchObject(failure('needs --test', 2));
    expect(existsSync(join(cluster.folder, 'ran'))).toBe(false);
    expect(await limpet(cluster, 'deploy', '--test', 'exit 7', '--keep-old', '1m')).toMatchObject(failure('with 7'));
  });

  test('fails for a version that does not start, and for a command that does not end', async () => {
    const cluster = await startShop();
    writeFileSync(join(cluster.folder, 'bad.mjs'), 'throw new Error("no database")');
    const unstarted = await limpet(cluster, 'deploy', 'bad.mjs', '--test', 'true');
    expect(unstarted).toMatchObject(failure('it does not start: Error: no database'));
    const endless = await limpet(cluster, 'deploy', '--test', "trap '' TERM; sleep 999", '--test-timeout', '1s');
    expect(endless).toMatchObject(failure('did not finish within 1s'));
  });

  test('names the status of --ready-path, and no migration', async () => {
    const cluster = await startShop('--ready-path', '/health', '--ready-timeout', '10s');
    const { stderr } = await limpet(cluster, 'deploy', writeShop('b', { health: 404 }), '--test', 'true');
    expect(stderr).toMatch(/not ready yet: \/health gets status 404.*is not deployed.*\/health got status 404/s);
    expect(stderr).not.toContain('migrat');
  });

  test.skipIf(process.getuid?.() !== 0)("runs root's command as root, also for another user's cluster", async () => {
    const [folder, nobody] = [temporaryFolder(), 65_534];
    chownSync(folder, nobody, nobody);
    const asNobody = ['setpriv', `--reuid=${nobody}`, `--regid=${nobody}`, '--clear-groups'];
    await startCluster({
      folder,
      app: writeShop('a', {}, folder),
      nodes: 2,
      through: (words) => [...asNobody, ...words],
    });
    // Where Node cannot change its user, a second process talks to the cluster, as for a service.
    const withoutSeteuid = '--import=data:text/javascript,process.seteuid=()=>{throw(Error())}';
    for (const NODE_OPTIONS of ['', withoutSeteuid]) {
      const words = ['deploy', '--over', '0s', '--test', 'echo "as $(id -u) with $PASSWORD"'];
      const result = await runLimpet(words, { folder, env: { NODE_OPTIONS, PASSWORD: 'secret' } });
      expect(result).toMatchObject({ code: 0, stdout: expect.stringContaining('as 0 with secret') });
    }
  });
});
