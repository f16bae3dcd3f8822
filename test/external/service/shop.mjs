// The README's app, with the files that a real one has: a .env, uploads and an SQLite database.
import 'dotenv/config';
import { createWriteStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import express from 'express';
import session from 'express-session';
import Database from 'libsql';

const secret = process.env.SECRET ?? 'fallback';
let database;
function openDatabase() {
  if (database !== undefined) return database;
  const opened = new Database('shop.db');
  opened.exec('pragma busy_timeout = 60000; pragma journal_mode = wal; create table if not exists files (name)');
  database = opened;
  return database;
}

const app = express();
app.use('/uploads', express.static('uploads'));
app.put('/uploads/:name', async (req, res) => {
  await pipeline(req, createWriteStream(`uploads/${req.params.name}`));
  res.send('saved');
});
app.put('/rows/:name', (req, res) => {
  openDatabase().prepare('insert into files values (?)').run(req.params.name);
  res.send('saved');
});
app.get('/rows', (_req, res) => {
  const rows = openDatabase().prepare('select name from files').all();
  res.send(rows.map(({ name }) => name).join(' '));
});
app.get('/secret', (_req, res) => res.send(secret));
app.get('/process', (_req, res) => res.send(`${process.env.HOME} ${process.execPath}`));
app.use(session({ secret, resave: false, saveUninitialized: false }));
app.get('/', (req, res) => {
  req.session.visits = (req.session.visits ?? 0) + 1;
  res.send(`visit ${req.session.visits}\n`);
});
app.listen(process.env.PORT);
