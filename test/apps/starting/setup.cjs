// Serves a setup page until that is sent. Then it closes its server, and opens the site after GAP_MS.
const { existsSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:http');

const openSite = () => createServer((_req, res) => res.end('site')).listen(process.env.PORT);
if (existsSync('settings')) openSite();
else {
  const setup = createServer((req, res) => {
    if (req.method === 'GET') return res.end('setup');
    writeFileSync('settings', '');
    res.end(process.env.LIMPET_NODE, () => {
      setup.close().closeAllConnections();
      setTimeout(openSite, Number(process.env.GAP_MS));
    });
  }).listen(process.env.PORT);
}
