import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage, request } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { timeFactor } from '../support/failure-times.ts';
import { operate } from '../support/operate.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

/** `/slow` runs until the file `confirmed` exists. The app ends as Nest does, by raising the signal again. */
const app = `import { existsSync, readFileSync, writeFileSync } from 'node:fs';
  import { createServer } from 'node:http';
  createServer((req, res) => {
    if (req.url === '/events') return res.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: hello\\n\\n');
    if (req.url === '/') return res.end(String(process.pid));
    writeFileSync('begun', '');
    const timer = setInterval(() => existsSync('confirmed') && res.end('booked'), 20);
    res.on('close', () => clearInterval(timer));
  }).listen(process.env.PORT);
  process.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));`;

function start(...flags: string[]): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.mjs'), app);
  return startCluster({ app: 'app.mjs', folder, nodes: 1, flags });
}

async function openStream({ url }: SpawnedCluster): Promise<{ readonly closed: Promise<unknown> }> {
  const [response] = (await once(get(`${url}/events`), 'response')) as [IncomingMessage];
  return {
    closed: new Promise((resolve) =>
      response
        .resume()
        .on('error', () => {})
        .on('close', resolve),
    ),
  };
}

async function beginOrder({ url, folder }: SpawnedCluster) {
  const result = fetch(`${url}/slow?card=1`, { method: 'POST' }).then(
    ({ status }) => status,
    () => 'cut',
  );
  await waitUntil(() => existsSync(join(folder, 'begun')), { what: 'the order' });
  return { result, confirm: () => writeFileSync(join(folder, 'confirmed'), '') };
}

const stop = ({ runDir }: SpawnedCluster) => runLimpet(['stop', '--run-dir', runDir]);
const troubleOf = ({ events }: SpawnedCluster) => events.filter(({ event }) => event === 'died' || event === 'warning');

describe.concurrent('limpet stop', () => {
  test('waits for a running request, and not for an event stream', async () => {
    const cluster = await start('--stop-timeout', '1h');
    const [stream, order] = [await openStream(cluster), await beginOrder(cluster)];
    const stopped = stop(cluster);
    await stream.closed;
    order.confirm();
    expect(await order.result).toBe(200);
    expect(await stopped).toEqual({ code: 0, stdout: 'stopped\n', stderr: '' });
    expect(troubleOf(cluster)).toEqual([]);
  });

  test('says how many requests it has cut, and which option gives them more time', async () => {
    const cluster = await start('--stop-timeout', '200ms');
    const order = await beginOrder(cluster);
    const said = /1 running request was aborted .*--stop-timeout/;
    expect(await stop(cluster)).toEqual({ code: 0, stdout: 'stopped\n', stderr: expect.stringMatching(said) });
    expect(await order.result).toBe('cut');
    expect(cluster.output()).toMatch(said);
  });
});

test.concurrent.each(['SIGINT', 'SIGTERM'] as const)(
  'an app that listens for both signals gets the %s that has stopped the cluster',
  async (signal) => {
    const folder = temporaryFolder();
    const listening = `for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(require('node:fs').appendFileSync('got', signal)));
    require('node:http').createServer().listen(process.env.PORT);`;
    writeFileSync(join(folder, 'app.cjs'), listening);
    const cluster = await startCluster({ app: 'app.cjs', folder, nodes: 1 });
    cluster.supervisor.kill(signal);
    expect([await cluster.ended(), readFileSync(join(folder, 'got'), 'utf8')]).toEqual([0, signal]);
  },
);

describe.concurrent('a signal to all processes', () => {
  /** The app's cleanup takes a moment, and its preload exits at once, as a tracing agent does. */
  const cleaningApp = (method: string, signal: string) => `import { appendFileSync, existsSync } from 'node:fs';
    import { createServer } from 'node:http';
    const note = (text) => appendFileSync('notes', text + ' ');
    const server = createServer((req, res) => req.resume().on('end', () => res.end('saved'))).listen(process.env.PORT);
    process.${method}('${signal}', () => {
      note('begun');
      server.close(() => setInterval(() => existsSync('hold') || (note('ended'), process.exit(0)), 300));
    });`;

  async function startCleaning(method: string, signal: string, preload = '') {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'app.mjs'), cleaningApp(method, signal));
    writeFileSync(join(folder, 'agent.cjs'), preload);
    writeFileSync(join(folder, 'notes'), '');
    const flags = ['--kill-timeout', '1m', '--stop-timeout', '1m'];
    const env = { NODE_OPTIONS: '--require ./agent.cjs' };
    const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 1, flags, env });
    return { cluster, notes: () => readFileSync(join(folder, 'notes'), 'utf8') };
  }

  test.each([
    ['once', 'SIGTERM', '', 'begun ended '],
    ['on', 'SIGINT', '', 'begun ended '],
    ['on', 'SIGTERM', "process.on('SIGTERM', () => setImmediate(process.exit))", 'begun '],
  ] as const)(
    'runs a listener of %s(%s) once, after an upload that was under way %s',
    async (method, signal, preload, expected) => {
      const { cluster, notes } = await startCleaning(method, signal, preload);
      const upload = request(cluster.url, { method: 'POST', headers: { Expect: '100-continue' } });
      await once(upload, 'continue');
      for (const pid of cluster.pids()) process.kill(pid, signal);
      // Longer than a worker holds a signal that is meant for it alone.
      await spanOf(timeFactor * 1_000 + 500);
      const [response] = (await once(upload.end('text'), 'response')) as [IncomingMessage];
      expect(response.resume().statusCode).toBe(200);
      expect(await cluster.ended()).toBe(0);
      expect(notes()).toBe(expected);
      expect(troubleOf(cluster)).toEqual([]);
    },
  );

  test.each(['once', 'on'])(
    'lets a cleanup with %s end that has begun before the supervisor got its signal',
    async (method) => {
      const { cluster, notes } = await startCleaning(method, 'SIGTERM');
      const hold = join(cluster.folder, 'hold');
      writeFileSync(hold, '');
      await cluster.kill('n1', 'SIGTERM');
      await waitUntil(() => notes() !== '', { what: 'the cleanup' });
      const stopped = cluster.stop();
      await waitUntil(() => cluster.events.some(({ event }) => event === 'stopping'), { what: 'the stop' });
      // Time for a second signal, which must not come.
      await spanOf(300);
      rmSync(hold);
      expect(await stopped).toBe(0);
      expect(notes()).toBe('begun ended ');
    },
  );
});

describe.concurrent('a restart of the only node', () => {
  test('serves other users while a slow request finishes, and does not wait for an event stream', async () => {
    const cluster = await start('--drain-time', '1h');
    const first = (await fetchOnce(cluster.url)).body;
    const [stream, order] = [await openStream(cluster), await beginOrder(cluster)];
    let isRestarted = false;
    const restart = operate(cluster, 'restart', 'n1').finally(() => {
      isRestarted = true;
    });
    await waitUntil(async () => (await cluster.status()).ring.length === 0, { what: 'the restart' });
    for (let i = 0; i < 20; i++) expect(await fetchOnce(cluster.url)).toMatchObject({ status: 200, body: first });
    order.confirm();
    while (!isRestarted) expect((await fetchOnce(cluster.url)).status).toBe(200);
    await Promise.all([restart, stream.closed]);
    expect(await order.result).toBe(200);
    expect((await fetchOnce(cluster.url)).body).not.toBe(first);
    expect(troubleOf(cluster)).toEqual([]);
  });

  test('gives the signal to an app that listens for it, although its work on files never pauses', async () => {
    const folder = temporaryFolder();
    const copying = `import { copyFile } from 'node:fs/promises';
      import { createServer } from 'node:http';
      process.on('SIGTERM', () => process.exit(console.log('has got its signal')));
      createServer((_, res) => res.end()).listen(process.env.PORT);
      for (const name of ['one', 'two']) (async () => { for (;;) await copyFile('app.mjs', name); })();`;
    writeFileSync(join(folder, 'app.mjs'), copying);
    const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 1, flags: ['--kill-timeout', '1h'] });
    await operate(cluster, 'restart', 'n1');
    expect(cluster.output()).toContain('has got its signal');
  });

  const { resolve } = createRequire(import.meta.url);
  /** Many packages load signal-exit, which listens for the signals only to raise them again. */
  const signalExit = {
    3: `import onExit from ${JSON.stringify(resolve('signal-exit3'))}; onExit(() => {});`,
    4: `import { onExit } from ${JSON.stringify(resolve('signal-exit'))}; onExit(() => {});`,
  };
  const atExit = `const save = () => {}; process.on('exit', () => writeFileSync('saved-' + process.pid, text));`;
  const throttled = `let timer, savedAt = -1000;
    const write = () => { writeFileSync('saved-' + process.pid, text); savedAt = performance.now(); };
    const save = () => { clearTimeout(timer); timer = setTimeout(write, savedAt + 1000 - performance.now()); };`;

  test.each([
    ['at its exit', 4, atExit],
    ['at most once a second', 3, throttled],
    ['at most once a second', 4, throttled],
  ] as const)('keeps the last edit of an app that saves %s, beside signal-exit %i', async (_, major, saving) => {
    const folder = temporaryFolder();
    const editing = `import { writeFileSync } from 'node:fs';
      import { createServer } from 'node:http';
      let text = '';
      createServer((req, res) => res.end(String(process.pid), save((text = req.url)))).listen(process.env.PORT);`;
    writeFileSync(join(folder, 'app.mjs'), saving + editing + signalExit[major]);
    const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 1 });
    const { body: pid } = await fetchOnce(`${cluster.url}/0`);
    const restart = operate(cluster, 'restart', 'n1');
    let last = 0;
    while ((await fetchOnce(`${cluster.url}/${last + 1}`)).body === pid) last += 1;
    await restart;
    expect(readFileSync(join(folder, `saved-${pid}`), 'utf8')).toBe(`/${last}`);
  });

  test('names the request that it cuts when the time is over', async () => {
    const cluster = await start('--drain-time', '300ms');
    const order = await beginOrder(cluster);
    await operate(cluster, 'restart', 'n1');
    expect(await order.result).toBe(502);
    expect(cluster.output()).toMatch(/1 request was cut after 0\.3 s \(--drain-time\): POST \/slow"/);
  });
});

test.concurrent('sends no request to the only worker while it exits, where a large one would get 502', async () => {
  const folder = temporaryFolder();
  const exiting = `process.prependOnceListener('SIGINT', () => {
    writeFileSync('exiting', '');
    while (!existsSync('sent')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  });`;
  writeFileSync(join(folder, 'app.mjs'), app + exiting);
  const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 1 });
  const post = () => fetchOnce(cluster.url, { method: 'POST', body: Buffer.alloc(20_000) });
  const before = await post();
  const restart = operate(cluster, 'restart', 'n1');
  await waitUntil(() => existsSync(join(folder, 'exiting')), { what: 'the exit' });
  const during = post();
  await spanOf(200);
  writeFileSync(join(folder, 'sent'), '');
  const { status, body } = await during;
  expect([status, body === before.body]).toEqual([200, false]);
  await restart;
});

test.concurrent('says that the supervisor is suspended, as after Ctrl-Z, and stops it all the same', async () => {
  const cluster = await startCluster({ nodes: 1 });
  process.kill(JSON.parse(readFileSync(join(cluster.runDir, 'cluster.json'), 'utf8')).pid, 'SIGSTOP');
  expect((await runLimpet(['status', '--run-dir', cluster.runDir])).stderr).toContain('It is suspended');
  expect(await runLimpet(['stop', '--run-dir', cluster.runDir])).toMatchObject({ code: 0, stdout: 'stopped\n' });
  expect(await cluster.ended()).toBe(0);
});

describe("the app's child process", () => {
  /** Takes longer to save than a worker may be silent. */
  const store = `const { appendFileSync } = require('node:fs');
    for (const signal of ['SIGTERM', 'SIGHUP'])
      process.on(signal, () => setTimeout(() => (appendFileSync('notes', 'saved at ' + signal + '\\n'), process.exit()), 1500));
    setInterval(() => {}, 1000);
    process.send('runs');`;
  const parent = `const { appendFileSync } = require('node:fs');
    appendFileSync('notes', 'started\\n');
    for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => (appendFileSync('notes', signal + '\\n'), process.exit()));
    require('node:child_process').fork('store.cjs').once('message', () => {
      require('node:http').createServer((req, res) => res.end()).listen(process.env.PORT);
    });`;

  test.concurrent.each([
    ['SIGTERM', []],
    ['SIGHUP', ['--kill-signal', 'SIGHUP']],
  ])('gets %s after the app, and saves before the next worker starts or the stop ends', async (signal, flags) => {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'app.cjs'), parent);
    writeFileSync(join(folder, 'store.cjs'), store);
    const cluster = await startCluster({ app: 'app.cjs', folder, nodes: 1, flags });
    expect((await runLimpet(['restart', '--no-trial', '--run-dir', cluster.runDir])).code).toBe(0);
    expect((await stop(cluster)).code).toBe(0);
    expect(readFileSync(join(folder, 'notes'), 'utf8')).toBe(`started\n${signal}\nsaved at ${signal}\n`.repeat(2));
    expect(troubleOf(cluster)).toEqual([]);
  });

  test('is killed with a warning if it does not end', async () => {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'app.cjs'), parent);
    writeFileSync(join(folder, 'store.cjs'), store.replace('process.exit()', '0'));
    const cluster = await startCluster({ app: 'app.cjs', folder, nodes: 1, flags: ['--kill-timeout', '1s'] });
    expect((await stop(cluster)).code).toBe(0);
    expect(cluster.output()).toContain('a child process of n1 did not exit after SIGTERM, and was killed');
  });
});
