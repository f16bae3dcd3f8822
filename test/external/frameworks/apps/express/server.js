import { csrfSync } from 'csrf-sync';
import express from 'express';
import session from 'express-session';
import mongoose from 'mongoose';
import passport from 'passport';
import { Strategy } from 'passport-local';

const User = mongoose.model('User', new mongoose.Schema({ name: String, roles: [String] }));
passport.use(
  new Strategy((name, password, done) => done(null, password === 'secret' && new User({ name, roles: ['buyer'] }))),
);
// The session gets an ObjectId here, and a document and its array, which is a Proxy, at the sign-in.
passport.serializeUser((user, done) => done(null, user._id));
passport.deserializeUser((id, done) => done(null, { id }));

const { csrfSynchronisedProtection, generateToken } = csrfSync({ getTokenFromRequest: (req) => req.body?.csrf });
const app = express();
app.use(express.urlencoded());
app.use(session({ secret: 'example', resave: false, saveUninitialized: false }));
app.use(passport.session());
app.use(csrfSynchronisedProtection);

app.post('/login', passport.authenticate('local'), (req, res) => {
  Object.assign(req.session, { profile: req.user, roles: req.user.roles, clicks: 0 });
  res.redirect(303, '/me');
});
app.post('/click', (req, res) => {
  req.session.clicks += 1;
  res.redirect(303, '/me');
});
app.post('/logout', (req, res, next) => req.logout((error) => (error ? next(error) : res.redirect(303, '/me'))));
app.get('/me', (req, res) => {
  const { profile, roles, clicks } = req.session;
  const isBuyer = req.isAuthenticated() && req.user.id === profile._id && roles.includes('buyer');
  res.send(`user=${isBuyer ? profile.name : undefined} clicks=${clicks} csrf=${generateToken(req)}`);
});
app.listen(process.env.PORT);
