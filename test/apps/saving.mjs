// express-session on Limpet's store: answers of every size after a change.
import express from 'express';
import expressSession from 'express-session';
import { limpet } from 'limpet/express-session';

const app = express();
app.use(expressSession({ ...limpet(), secret: 'a secret' }));
app.use((req, _res, next) => {
  if (req.method === 'POST') req.session.count = (req.session.count ?? 0) + 1;
  next();
});
app.all('/small', (req, res) => res.json({ count: req.session.count ?? 0 }));
app.get('/remember', (req, res) => {
  req.session.cookie.maxAge = Number(req.query.ms);
  res.end();
});
app.get('/pieces', (req, res) => {
  res.write('count ');
  setImmediate(() => res.end(String(req.session.count)));
});
app.post('/large', (_req, res) => res.send('x'.repeat(300_000)));
app.post('/reload', async (req, res) => {
  res.json({ count: req.session.count });
  await null;
  req.session.reload(() => {});
});
app.post('/logout', (req, res) => {
  // Does not wait for it: the answer does.
  req.session.destroy();
  res.send('bye');
});
app.listen(process.env.PORT);
