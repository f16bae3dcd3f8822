// A shop whose responses name its code. `writeShop` makes the file that starts it.
import { createServer } from 'node:http';
import express from 'express';
import session from 'express-session';
import { claimJob } from 'limpet';
import { WebSocketServer } from 'ws';

export function serve(
  code,
  { pay = 200, health = 200, signInPage = 200, isPrivate = false, cookie = {}, extraPort } = {},
) {
  const { env, pid } = process;
  const startInstance = env.NODE_APP_INSTANCE;
  const originOf = (req) => `${req.protocol}://${req.headers.host}`;
  const app = express();
  app.use(session({ secret: 'shop', resave: false, saveUninitialized: false, cookie }));
  app.get('/', ({ session: { user } }, res) =>
    isPrivate && !user ? res.redirect('/sign-in') : res.json({ code, user }),
  );
  app.get('/health', (_req, res) => res.sendStatus(health));
  app.get('/sign-in', (_req, res) =>
    res.status(signInPage).send('<form method="post"><button>Sign in</button></form>'),
  );
  app.post('/sign-in', (req, res) => {
    if (req.headers.origin && req.headers.origin !== originOf(req)) return res.sendStatus(403);
    req.session.regenerate(() => {
      req.session.user = 'ada';
      res.redirect(303, `${originOf(req)}/`);
    });
  });
  app.post('/pay', (_req, res) => {
    if (pay !== 200) process.stderr.write('the checkout is broken\n');
    res.sendStatus(pay);
  });
  app.get('/process', async (_req, res) => {
    const hasJob = await claimJob('reports');
    res.json({
      pid,
      version: env.LIMPET_APP_VERSION,
      node: env.LIMPET_NODE,
      colour: env.COLOUR,
      pwd: env.PWD,
      startInstance,
      hasJob,
    });
  });
  app.get('/own-api', async (_req, res) => res.json(await (await fetch(`http://localhost:${env.PORT}/`)).json()));
  app.get('/events', (_req, res) => res.type('text/event-stream').flushHeaders());
  app.get('/cut', (_req, res) => res.write('half', () => res.destroy()));
  const server = app.listen(env.PORT);
  new WebSocketServer({ server }).on('connection', (socket) => socket.send(code));
  if (extraPort) createServer((_req, res) => res.end(code)).listen(extraPort, '127.0.0.1');
}
