// Sends each piece of news to the browsers of all nodes. See docs/sockets.md in Limpet's package.
import express from 'express';
import { publish, subscribe } from 'limpet/broadcast';

const app = express();
app.get('/events', (_req, res) => {
  res.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-cache' }).flushHeaders();
  const unsubscribe = subscribe('news', (text) => {
    res.write(`data: ${JSON.stringify(text)}\n\n`);
    // A browser that no longer reads connects again when it does.
    if (res.writableLength > 1_000_000) res.destroy();
  });
  res.on('close', unsubscribe);
});
app.post('/news', express.text(), (req, res) => {
  publish('news', req.body);
  res.sendStatus(202);
});
app.listen(process.env.PORT ?? 3000);
