// Sets, starts and signals what apps from pm2 do.
const { spawn } = require('node:child_process');
const { createServer } = require('node:http');
const { WebSocketServer } = require('ws');

const idle = (options) => spawn('sleep', ['600'], options);

const routes = {
  '/env': () => process.env.SETTING,
  '/pid': () => process.pid,
  '/children': () => {
    const daemon = idle({ detached: true });
    daemon.unref();
    const started = {
      plain: idle({}),
      browser: idle({ detached: true }),
      job: idle({ detached: true, stdio: 'ignore' }),
      daemon,
    };
    return { pid: process.pid, ...Object.fromEntries(Object.entries(started).map(([name, { pid }]) => [name, pid])) };
  },
  '/signal': () => process.kill(process.pid, 'SIGTERM'),
  // As signal-exit does: the listener sends the signal again if it is the only one.
  '/signal-again': () => {
    const onSignal = () => {
      if (process.listenerCount('SIGINT') > 1) return;
      process.off('SIGINT', onSignal).kill(process.pid, 'SIGINT');
    };
    process.on('SIGINT', onSignal).kill(process.pid, 'SIGINT');
    return process.pid;
  },
};

const server = createServer((req, res) => res.end(JSON.stringify(routes[req.url]() ?? null)));
new WebSocketServer({ server });
server.listen(process.env.PORT, () => {
  server.keepAliveTimeout = 620_000;
  server.headersTimeout = server.keepAliveTimeout + 1_000;
  server.maxHeadersCount = 50;
});
