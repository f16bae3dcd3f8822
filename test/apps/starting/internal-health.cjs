// Keeps its health route internal: a request that has come through a proxy gets 404.
require('node:http')
  .createServer((req, res) => res.writeHead('x-forwarded-for' in req.headers ? 404 : 200).end())
  .listen(process.env.PORT);
