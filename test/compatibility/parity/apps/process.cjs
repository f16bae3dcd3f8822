// Reports what an app can see of its process. Each path is one observation.
const { execFileSync, fork } = require('node:child_process');
const cluster = require('node:cluster');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { Worker, isMainThread, parentPort } = require('node:worker_threads');

const seen = () => ({ execArgv: process.execArgv, agent: globalThis.agent, hasIdentity: 'LIMPET_RUN' in process.env });
const replyOf = async (other) => (await once(other, 'message'))[0];
const signalled = new Map();

const order = [];
Promise.resolve().then(() => order.push('promise'));
process.nextTick(() => order.push('tick'));

const observations = {
  order: () => order,
  argv: () => ({ argv: process.argv, argv0: process.argv0, execPath: process.execPath, title: process.title }),
  own: seen,
  env: () => ({
    ...process.env,
    PORT: typeof process.env.PORT,
    LIMPET_TEST_MARK: undefined,
    LIMPET_TEST_TIME_FACTOR: undefined,
  }),
  cwd: () => process.cwd(),
  main: () => ({
    isMain: require.main === module,
    id: module.id,
    parent: module.parent,
    isMainModule: process.mainModule === module,
  }),
  ipc: () => ({ send: typeof process.send, connected: process.connected, channel: typeof process.channel }),
  streams: async () => {
    await once(process.stdin.resume(), 'end');
    return [process.stdin, process.stdout, process.stderr].map(({ isTTY, fd }) => ({ isTTY, fd }));
  },
  output: () => require('node:fs').fstatSync(1).isFile(),
  listeners: () =>
    ['uncaughtException', 'unhandledRejection', 'beforeExit', 'message', 'SIGHUP', 'SIGUSR2'].map((name) =>
      process.listenerCount(name),
    ),
  limits: () => ({ umask: process.umask(), priority: require('node:os').getPriority(), stack: Error.stackTraceLimit }),
  threads: () =>
    Promise.all(
      [{}, { execArgv: process.execArgv }, { env: { ...process.env } }].map((options) =>
        replyOf(new Worker(__filename, options)),
      ),
    ),
  children: async () => [
    await replyOf(fork(__filename, ['child'])),
    String(execFileSync(process.execPath, [...process.execArgv, '-p', 'globalThis.agent'])),
  ],
  cluster: () => ({ isPrimary: cluster.isPrimary, isWorker: cluster.isWorker }),
  fork: () => replyOf(cluster.fork({ FORKED: '1' })).then(() => 'forked'),
  signal: async () => {
    if (!signalled.has('SIGHUP')) signalled.set('SIGHUP', once(process, 'SIGHUP'));
    process.kill(process.pid, 'SIGHUP');
    return (await signalled.get('SIGHUP'))[0];
  },
};

async function observe(name) {
  try {
    return await observations[name]();
  } catch (error) {
    return error.code ?? error.message;
  }
}

if (!isMainThread) parentPort.postMessage(seen());
else if (process.argv[2] === 'child' || process.env.FORKED) process.send(seen(), () => process.disconnect());
else
  createServer(async (req, res) => res.end(JSON.stringify(await observe(req.url.slice(1))))).listen(process.env.PORT);
