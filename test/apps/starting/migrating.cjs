// Each start is logged to the file `starts`. Files decide how it goes: `throws`; `pending`, a migration that holds `lock` until `pending` is
// deleted; `handles`, which makes the app exit at SIGTERM; and `halfway`, which makes it crash with the lock set.
const { appendFileSync, existsSync, rmSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:http');
const { setTimeout: sleep } = require('node:timers/promises');

async function start() {
  appendFileSync('starts', `${process.env.LIMPET_NODE}\n`);
  if (existsSync('throws')) throw new Error('no such table');
  if (existsSync('lock')) throw new Error('the migrations are locked');
  if (existsSync('handles')) process.on('SIGTERM', () => process.exit(0));
  if (existsSync('pending')) {
    writeFileSync('lock', '');
    if (existsSync('halfway')) throw new Error('duplicate column');
    while (existsSync('pending')) await sleep(20);
    rmSync('lock');
  }
  createServer((_req, res) => res.end(process.env.LIMPET_APP_VERSION)).listen(process.env.PORT);
}
start();
