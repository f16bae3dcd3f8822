const { createServer } = require('node:http');

/** Responds to each path with its status in `routes`, and with the id of the build. The page `/session` signs its user in. */
module.exports = ({ id, routes }) => {
  const options = { secret: 'fixed', resave: false, saveUninitialized: false };
  const session = '/session' in routes ? require('express-session')(options) : (_req, _res, next) => next();
  createServer((req, res) =>
    session(req, res, () => {
      if (req.url === '/session') req.session.user ??= 'ann';
      res.statusCode = routes[req.url] ?? 404;
      res.end(String(id));
    }),
  ).listen(process.env.PORT);
};
