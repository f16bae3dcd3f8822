// Reads its notes when it starts, and saves them from memory: at once, by a timer, and when it ends. It holds a lock while it runs.
// A file named `<version>.<fault>` gives that version a fault.
const { appendFileSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } = require('node:fs');
const express = require('express');
const session = require('express-session');

const version = process.env.LIMPET_APP_VERSION;
const isMarked = (fault) => existsSync(`${version}.${fault}`);
const record = (what) => appendFileSync('journal', `${version} ${what}\n`);
const whenUnmarked = (fault, act) => (isMarked(fault) ? setTimeout(whenUnmarked, 20, fault, act) : act());

record('starts');
writeFileSync('in-use', '', { flag: 'wx' });
process.on('exit', () => rmSync('in-use'));
const notes = existsSync('notes.json') ? JSON.parse(readFileSync('notes.json', 'utf8')) : [];
function save() {
  writeFileSync('notes.new', JSON.stringify(notes));
  renameSync('notes.new', 'notes.json');
}
save();
setInterval(save, 30_000);
if (isMarked('throws')) throw new Error('no such table');
process.on('SIGTERM', () => {
  record('is told to end');
  whenUnmarked('lingers', () => {
    save();
    record('ends');
    process.exit(0);
  });
});

const app = express();
app.use(session({ secret: 'fixed', resave: false, saveUninitialized: false }));
app.post('/notes/:note', (req, res) => {
  if (isMarked('fails')) return res.sendStatus(500);
  notes.push(req.params.note);
  req.session.count = (req.session.count ?? 0) + 1;
  res.json({ version, count: req.session.count });
});
app.get('/notes', (_req, res) => res.json(notes));
app.get('/block', ({ query }, res) => {
  record('blocks');
  res.end(Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(query.ms)));
});
app.get('/events', (_req, res) => res.writeHead(200, { 'content-type': 'text/event-stream' }).write(':\n\n'));
whenUnmarked('dawdles', () => app.listen(process.env.PORT));
