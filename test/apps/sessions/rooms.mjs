// Counts a user's visits under each session layer, and names the node that has served the request.
import express from 'express';
import expressSession from 'express-session';
import { session } from 'limpet';
import { limpet } from 'limpet/express-session';

const options = { secret: 'only for tests', resave: false, saveUninitialized: false };
const node = process.env.LIMPET_NODE;

function count(req, res) {
  req.session.visits = (req.session.visits ?? 0) + 1;
  res.json({ node, visits: req.session.visits });
}

express()
  .get('/adopted', expressSession(options), count)
  .get('/explicit', expressSession({ ...limpet(), ...options }), count)
  .get('/own', session(), count)
  .get('/plain', (_req, res) => res.json({ node }))
  .listen(process.env.PORT);
