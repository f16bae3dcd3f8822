// Fails as the files in its working directory say, with texts that no notification may quote.
const { existsSync } = require('node:fs');

if (existsSync(`no-start-${process.env.LIMPET_NODE}`) || existsSync('no-start')) throw new Error('secret of the app');
require('node:http')
  .createServer((req, res) => {
    if (req.url.startsWith('/crash')) throw new Error('secret of the app');
    res.writeHead(existsSync('errors') ? 500 : 200).end();
  })
  .listen(process.env.PORT);
