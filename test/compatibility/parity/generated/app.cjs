// Writes all that it sees to the file `journal`. Whatever takes time in it lasts until the test creates a file in `gates`.
const { createHash } = require('node:crypto');
const { appendFileSync, existsSync, readFileSync, stat } = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const { WebSocketServer } = require('ws');
const session = require('express-session')({ secret: 'a secret', resave: false, saveUninitialized: false });

const { PORT, SITE_CERT, LISTEN_WITH, LISTEN_FOR } = process.env;
const note = (id, event, detail) =>
  appendFileSync('journal', `${JSON.stringify({ id, event, detail, pid: process.pid })}\n`);
const isOpen = (gate) => existsSync(`gates/${gate}`);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const cell = new Int32Array(new SharedArrayBuffer(4));

function block(gate) {
  note(gate, 'blocks');
  while (!isOpen(gate)) Atomics.wait(cell, 0, 0, 5);
}

async function wait(gate) {
  while (!isOpen(gate)) await sleep(10);
}

function callSelf(id, done) {
  const options = { host: '127.0.0.1', port: PORT, method: 'POST', path: `/save?id=${id}`, agent: false };
  const secure = SITE_CERT && { servername: 'localhost', ca: readFileSync(SITE_CERT) };
  (secure ? https : http)
    .request({ ...options, ...secure }, (res) => res.toArray().then((pieces) => done(pieces.join(''))))
    .on('error', ({ code }) => done(code))
    .end('from the app');
}

/** Each gets the request when its body has ended. `answer` ends the response. */
const pages = {
  '/sign-in': ({ req, id, answer }) => {
    req.session.user = id;
    answer('welcome');
  },
  '/cookie': ({ res, id, answer }) => {
    res.setHeader('set-cookie', `sid=${createHash('sha1').update(id).digest('hex')}; Path=/; HttpOnly`);
    answer('welcome');
  },
  '/count': ({ req, answer }) => {
    if (req.session.user) req.session.count = (req.session.count ?? 0) + 1;
    answer(`${req.session.count}`);
  },
  '/save': ({ req, id, digest, answer }) => {
    if (req.session.user) req.session.saved = id;
    answer(digest);
  },
  '/page': ({ answer }) => stat('.', () => answer('page')),
  '/query': ({ id, digest, answer }) => wait(id).then(() => answer(digest)),
  '/report': ({ id, answer }) => {
    block(id);
    answer('report');
  },
  '/stream': async ({ res, id, query, answer }) => {
    if (query.has('events')) res.setHeader('content-type', 'text/event-stream');
    for (let piece = 0; piece < Number(query.get('pieces')); piece++) {
      res.write(`${piece};`.repeat(Number(query.get('repeats'))));
      await wait(`${id}-${piece}`);
    }
    answer('end');
  },
  '/self': ({ id, answer }) => callSelf(`${id}-inner`, answer),
};

const server = http.createServer((req, res) => {
  const { pathname, searchParams: query } = new URL(req.url, 'http://app');
  const id = query.get('id');
  let state = 'reading';
  const answer = (text) => {
    state = 'answered';
    res.end(`${text} for ${req.session.user}`);
  };
  note(id, 'request', `${req.method} ${pathname}`);
  req.on('aborted', () => {
    if (state !== 'reading') return;
    state = 'aborted';
    note(id, 'aborted');
  });
  req.on('error', () => {}).on('close', () => note(id, 'request closed'));
  res.on('error', () => {}).on('close', () => note(id, 'response closed', state === 'answered' ? undefined : 'early'));
  res.setHeader('x-id', id);
  session(req, res, () => {
    const hash = createHash('sha1');
    req.on('data', (piece) => hash.update(piece));
    req.on('end', () => {
      if (state === 'aborted') return;
      state = 'working';
      const digest = hash.digest('hex').slice(0, 12);
      note(id, 'body', digest);
      pages[pathname]({ req, res, id, query, digest, answer });
    });
  });
});
new WebSocketServer({ server }).on('connection', (socket, { url }) => {
  const id = new URL(url, 'http://app').searchParams.get('id');
  note(id, 'request', 'WebSocket');
  socket.on('message', (text) => socket.send(`echo of ${text}`));
  socket.on('close', (code) => {
    for (const event of ['request closed', 'response closed']) note(id, event, `${code}`);
  });
});
server.keepAliveTimeout = server.headersTimeout = 240_000;
server.listen(PORT, '127.0.0.1');

// A batch in the background: each item takes one turn of the event loop.
let [batch, item] = [0, 0];
(function work() {
  if (isOpen(`batch${batch}-end`)) [batch, item] = [batch + 1, 0];
  if (!isOpen(`batch${batch}`)) return setTimeout(work, 20).unref();
  block(`batch${batch}-${item++}`);
  setImmediate(work);
})();

note('process', 'started');
for (const signal of LISTEN_FOR.split(','))
  process[LISTEN_WITH](signal, () => {
    note('process', 'cleanup begun');
    server.close(async () => {
      await sleep(300);
      note('process', 'cleanup ended');
      process.exit(0);
    });
  });
