// Finds the client's address as SvelteKit's server does, and fails a request that lacks it. It sets its variables itself, as dotenv would.
[process.env.ADDRESS_HEADER, process.env.XFF_DEPTH = '1'] = process.argv.slice(2);
const { ADDRESS_HEADER: header, XFF_DEPTH: depth } = process.env;

require('node:http')
  .createServer((req, res) => {
    const address = req.headers[header.toLowerCase()]?.split(',').at(-Number(depth));
    res.writeHead(address === undefined ? 500 : 200).end(address?.trim());
  })
  .listen(process.env.PORT);
