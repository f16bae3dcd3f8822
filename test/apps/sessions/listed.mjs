// An app that lists and clears its store: that of `limpet()`, or with ADOPTED the memory store.
import express from 'express';
import session from 'express-session';
import { limpet } from 'limpet/express-session';

const store = process.env.ADOPTED ? { resave: false, saveUninitialized: false } : limpet();
const app = express().use(session({ secret: 'a secret', ...store }));
app.get('/in', (req, res) => {
  req.session.user = req.query.user;
  res.send(process.env.LIMPET_NODE);
});
app.get('/me', (req, res) => res.send(req.session.user ?? 'nobody'));
const reply = (res, show) => (error, result) =>
  error ? res.status(500).send(error.code) : res.send(String(show(result)));
const usersIn = (all) =>
  Object.values(all)
    .map(({ user }) => user)
    .sort();
app.get('/all', (req, res) => req.sessionStore.all(reply(res, usersIn)));
app.get('/length', (req, res) => req.sessionStore.length(reply(res, Number)));
app.get('/clear', (req, res) => req.sessionStore.clear(reply(res, () => 'cleared')));
// As an import from a file does, it makes all its calls in one turn, which takes `ms`.
app.get('/import', ({ query, sessionStore }, res) => {
  for (let at = 0; at < query.count; at += 1) sessionStore.set(`imported-${at}`, { cookie: {}, user: 'ann' });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(query.ms));
  sessionStore.length(reply(res, Number));
});
app.listen(process.env.PORT);
