// An app whose pages are large enough to be compressed.
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import { session } from 'limpet';

const filler = '<p>Thank you for your order.</p>'.repeat(100);

express()
  .use(session())
  .post('/orders', (req, res) => {
    req.session.orders = (req.session.orders ?? 0) + 1;
    res.send(`order ${req.session.orders}${filler}`);
  })
  .get('/report', async (req, res) => {
    res.type('text').write('the first part, ');
    while (!existsSync(req.query.gate)) await sleep(20);
    res.end('the second part');
  })
  .listen(process.env.PORT);
