// Counts and one-time codes that all workers of a machine share, in a SQLite file.
import { DatabaseSync } from 'node:sqlite';

const waitMs = 5_000;
const db = new DatabaseSync(process.env.VALUES_FILE ?? 'values.db');
db.exec(`PRAGMA busy_timeout = ${waitMs}`);

// While another worker switches a new file to WAL, SQLite reports "busy" at once, whatever the timeout.
const giveUpAt = Date.now() + waitMs;
while (true) {
  try {
    db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
      CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value, until INTEGER);
      CREATE INDEX IF NOT EXISTS by_until ON entries (until)`);
    break;
  } catch (error) {
    if (!error.message.includes('database is locked') || Date.now() > giveUpAt) throw error;
  }
}

const read = db.prepare('SELECT value FROM entries WHERE key = ? AND until > ?');
const write = db.prepare('REPLACE INTO entries VALUES (?, ?, ?)');
const remove = db.prepare('DELETE FROM entries WHERE key = ? AND until > ? RETURNING value');
const sweep = db.prepare('DELETE FROM entries WHERE key IN (SELECT key FROM entries WHERE until <= ? LIMIT 10)');
const count = db.prepare(`INSERT INTO entries VALUES (:key, max(0, :amount), :now + :ms) ON CONFLICT DO UPDATE SET
  value = iif(until > :now, max(0, value + :amount), excluded.value), until = iif(until > :now, until, excluded.until)
  RETURNING value AS count, until`);

/** Each change is one statement, so it is atomic. It also deletes some expired entries. */
function change(statement, ...args) {
  sweep.run(Date.now());
  // Unlike `get`, `all` throws if the commit fails.
  return statement.all(...args)[0];
}

export const get = (key) => read.get(key, Date.now())?.value;
export const set = (key, text, ms) => change(write, key, text, Date.now() + ms);
/** Deletes the value and returns it. Only one caller gets it, as a one-time code needs. */
export const take = (key) => change(remove, key, Date.now())?.value;
/** Returns `{ count, until }`. The count expires `ms` after it began. */
export const add = (key, amount, ms) => change(count, { key, amount, ms, now: Date.now() });

/** For express-rate-limit: `rateLimit({ limit: 5, store: limitStore('sign-in:') })`. Give each limit its own prefix. */
export const limitStore = (prefix) => ({
  prefix,
  init({ windowMs }) {
    this.windowMs = windowMs;
  },
  increment(key) {
    const { count, until } = add(prefix + key, 1, this.windowMs);
    return { totalHits: count, resetTime: new Date(until) };
  },
  decrement: (key) => void add(prefix + key, -1, 0),
  resetKey: (key) => void take(prefix + key),
});
