// A server that Limpet cannot load: it forks, and ends with its standard input. It notes its life in the file `notes`.
const cluster = require('node:cluster');
const { appendFileSync } = require('node:fs');
const { createServer } = require('node:http');

const note = (text) => appendFileSync('notes', `${text}\n`);
appendFileSync('pids', `${process.pid}\n`);

function respond(req, res) {
  const [, action, value] = req.url.split('/');
  if (req.method === 'POST') note(`POST ${req.url}`);
  if (action === 'exit') return process.exit(Number(value));
  if (action === 'signal') return process.kill(process.pid, value);
  if (action === 'close') server.close();
  if (action === 'grow') globalThis.held = Buffer.alloc(Number(value) * 2 ** 20, 1);
  // The first process that gets it never responds.
  if (action === 'wait' && !require('node:fs').existsSync('released')) return note(`waits ${req.method}`);
  const { LIMPET_NODE: node, GREETING: greeting } = process.env;
  req.resume().on('end', () => res.end(JSON.stringify({ pid: process.pid, node, greeting, ...req.headers })));
}

const server = createServer(respond);
if (cluster.isPrimary) {
  process.stdin.on('end', () => process.exit(9)).resume();
  // It ends as its worker has, but not before that has saved.
  cluster
    .fork()
    .on('exit', (code, signal) => (signal === null ? process.exit(code) : process.kill(process.pid, signal)));
  for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => {});
} else {
  note('started');
  process.stdout.write('the server says hello\n');
  for (const signal of ['SIGTERM', 'SIGINT'])
    process.on(signal, () => {
      note(signal);
      if (process.env.IS_STUBBORN) return;
      const save = () => {
        note('saved');
        process.exit();
      };
      server.close(() => setTimeout(save, 300));
    });
  new (require(process.env.WS).WebSocketServer)({ server }).on('connection', (socket) =>
    socket.on('message', (data) => socket.send(`echo ${data}`)),
  );
  server.listen(process.env.FIXED_PORT ?? process.env.PORT, process.env.BIND ?? '127.0.0.1');
}
