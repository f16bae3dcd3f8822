// Passport and socket.io. With SENTINELS it runs under plain node, and keeps its sessions with connect-redis.
import express from 'express';
import session from 'express-session';
import passport from 'passport';
import { Strategy } from 'passport-local';
import { Server } from 'socket.io';

async function openStore(ports) {
  const [{ RedisStore }, { createSentinel }] = await Promise.all([import('connect-redis'), import('redis')]);
  const sentinelRootNodes = ports.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) }));
  const client = createSentinel({ name: 'shop', sentinelRootNodes }).on('error', () => {});
  return new RedisStore({ client: await client.connect() });
}

const { SENTINELS, PORT } = process.env;
const store = SENTINELS ? await openStore(SENTINELS) : undefined;
passport.use(new Strategy((name, _password, done) => done(null, name)));
passport.serializeUser((name, done) => done(null, name));
passport.deserializeUser((name, done) => done(null, name));

const app = express();
app.use(session({ store, secret: 'chat', resave: false, saveUninitialized: false, cookie: { maxAge: 86_400_000 } }));
app.use(passport.session());
app.post('/in', passport.authenticate('local'), (_req, res) => res.end());
app.post('/out', (req, res, next) => req.logout((error) => (error ? next(error) : res.end())));
app.use((req, res, next) => (req.user ? next() : res.sendStatus(401)));
app.get('/me', (req, res) => res.send(req.user));
app.post('/say', (req, res) => {
  req.session.said = req.query.text;
  io.emit('line', req.query.text);
  res.send(req.user);
});

const server = app.listen(PORT, '127.0.0.1');
const io = new Server(server);
if (SENTINELS) process.on('SIGTERM', () => io.close(() => process.exit()));
else io.adapter((await import('limpet/socket.io')).limpetAdapter());
