const sails = require('sails');

sails.lift({
  port: Number(process.env.PORT),
  globals: false,
  session: { secret: 'example' },
  routes: {
    'POST /login': (req, res) => {
      Object.assign(req.session, { user: req.param('username'), clicks: 0 });
      res.redirect(303, '/me');
    },
    'POST /click': (req, res) => {
      req.session.clicks += 1;
      res.redirect(303, '/me');
    },
    'POST /logout': (req, res) => req.session.destroy(() => res.redirect(303, '/me')),
    'GET /me': (req, res) => res.send(`user=${req.session.user} clicks=${req.session.clicks}`),
  },
});
