// A route with a lock, whose handlers write to the file `runs`, and wait until there is a file with their name.
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import { lock, session } from 'limpet';

const note = (text) => appendFileSync('runs', `${text}\n`);
async function until(file) {
  while (file !== undefined && !existsSync(file)) await sleep(10);
}

const app = express().use(session());
app.get('/', (req, res) => {
  req.session.count ??= 0;
  res.json({ node: process.env.LIMPET_NODE, count: req.session.count });
});
async function arrive(req, _res, next) {
  note(`arrive ${req.query.name} at ${req.session.count}`);
  await until(req.query.before);
  next();
}
app.post('/add', arrive, lock(), async (req, res) => {
  const { count } = req.session;
  note(`begin ${req.query.name}`);
  await until(req.query.inside);
  req.session.count = count + 1;
  note(`end ${req.query.name}`);
  res.json({ count: req.session.count });
});
app.listen(process.env.PORT);
