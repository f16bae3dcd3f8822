import { existsSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import express from 'express';
import expressSession from 'express-session';
import { session } from 'limpet';
import { limpet } from 'limpet/express-session';

const call = (req, method) => promisify((done) => req.session[method](done))();

/** Waits until the test has made a file. */
async function work({ query }) {
  writeFileSync(`${query.file}.begun`, '');
  while (!existsSync(`${query.file}.go`)) await sleep(20);
}

const routes = express.Router();
routes.post('/set', (req, res) => {
  req.session[req.query.name] = true;
  res.json({ node: process.env.LIMPET_NODE });
});
routes.post('/import', async (req, res) => {
  await work(req);
  req.session.progress = 50;
  await (req.baseUrl === '/own' ? req.session.save() : call(req, 'save'));
  delete req.session.progress;
  req.session.imported = true;
  res.end();
});
routes.post('/reload', async (req, res) => {
  req.session.progress = 0;
  await call(req, 'save');
  await work(req);
  await call(req, 'reload');
  delete req.session.progress;
  req.session.imported = true;
  res.end();
});
routes.get('/', ({ session: { user, theme, progress, imported } }, res) =>
  res.json({ session: { user, theme, progress, imported } }),
);

const options = { secret: 'test', resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } };
express()
  .use('/memory', expressSession(options), routes)
  .use('/store', expressSession({ ...options, ...limpet() }), routes)
  .use('/own', session(), routes)
  .listen(process.env.PORT);
