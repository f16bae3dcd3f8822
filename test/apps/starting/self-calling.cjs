// Is ready only when it has fetched from its own port. `/again` fetches once more, and says whether that went through the balancer.
const { createServer, get } = require('node:http');
const { text } = require('node:stream/consumers');

const url = `http://localhost:${process.env.PORT}/who`;
const askTwice = async () => [await (await fetch(url)).text(), await text(await new Promise((done) => get(url, done)))];
let first = null;

createServer(async (req, res) => {
  if (req.url === '/who') return res.end(req.headers.via ? 'balancer' : process.env.LIMPET_APP_VERSION);
  res.statusCode = first === null ? 503 : 200;
  res.end(JSON.stringify(req.url === '/again' ? await askTwice() : first));
}).listen(process.env.PORT, async () => {
  first = await askTwice();
  process.send?.('ready');
});
