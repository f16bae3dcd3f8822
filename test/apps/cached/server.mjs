// A site for a CDN: its builds have the same URLs, its script is on an asset host, and it sends no referrer, as with helmet.
import { createServer } from 'node:http';
import { session } from 'limpet';

const build = process.env.LIMPET_APP_VERSION;
const enter = session();
const lifetimes = { '/app.js': 31_536_000, '/offers': 600, '/api/prices': 600 };

createServer((req, res) =>
  enter(req, res, () => {
    const { pathname, port } = new URL(req.url, `http://${req.headers.host}`);
    if (pathname === '/sign-in') req.session.user = 'ada';
    if (pathname in lifetimes) res.setHeader('cache-control', `public, max-age=${lifetimes[pathname]}`);
    res.setHeader('referrer-policy', 'no-referrer');
    if (pathname === '/app.js')
      return res.setHeader('content-type', 'text/javascript').end(`window.script = '${build}';`);
    if (pathname.startsWith('/api')) return res.setHeader('content-type', 'text/plain').end(build);
    const script = `<script src="//static.shop.test:${port}/app.js?v=${build}"></script>`;
    res.setHeader('content-type', 'text/html').end(`<title>${build}</title><link rel="icon" href="data:,">${script}`);
  }),
).listen(process.env.PORT);
