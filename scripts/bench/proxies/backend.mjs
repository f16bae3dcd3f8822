// The app behind every balancer of the comparison: small, 10 KB and 1 MB answers, and a POST whose body is read.
import { createServer } from 'node:http';

const responses = new Map(
  [
    ['/', 100],
    ['/10k', 10 * 1024],
    ['/1m', 1024 * 1024],
  ].map(([path, size]) => [path, Buffer.alloc(size, 'limpet ')]),
);

/** Under Limpet, where users come from: an id that the balancer verifies with every request. Nothing else touches a session. */
const withSession = process.env.LIMPET_NODE ? (await import('limpet')).session() : null;

function signIn(req, res) {
  withSession(req, res, () => {
    req.session.user = true;
    res.end();
  });
}

const server = createServer({ keepAliveTimeout: 0 }, (req, res) => {
  if (withSession !== null && req.url === '/sign-in') return signIn(req, res);
  const body = responses.get(req.url) ?? responses.get('/');
  req.resume().once('end', () => {
    res.writeHead(200, { 'content-type': 'text/plain', 'content-length': body.length }).end(body);
  });
});
server.listen(process.env.SOCKET ?? process.env.PORT ?? 0, () => process.send?.(server.address()));
// A benchmark that fails must not leave its backends behind.
if (withSession === null) process.on('disconnect', () => process.exit());
