// An unchanged app whose response, and whose change of the session, the query describes.
import express from 'express';
import session from 'express-session';

const app = express();
app.use(session({ secret: 'a secret', resave: true, saveUninitialized: false, cookie: { maxAge: 3_600_000 } }));
app.post('/order', (req, res) => {
  const { status, note, bytes = 1 } = req.query;
  if (note !== undefined) req.session.note = note;
  res.status(Number(status)).send('x'.repeat(Number(bytes)));
});
app.listen(process.env.PORT);
