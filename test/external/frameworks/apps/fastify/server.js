import cookie from '@fastify/cookie';
import session from '@fastify/session';
import fastify from 'fastify';

const app = fastify();
await app.register(cookie);
await app.register(session, { secret: 'an example of at least 32 characters', cookie: { secure: 'auto' } });
app.addContentTypeParser(
  'application/x-www-form-urlencoded',
  { parseAs: 'string' },
  async (_, form) => new URLSearchParams(form),
);

app.post('/login', async (request, reply) => {
  await request.session.regenerate();
  Object.assign(request.session, { user: request.body.get('username'), clicks: 0 });
  return reply.redirect('/me', 303);
});
app.post('/click', async (request, reply) => {
  request.session.clicks += 1;
  return reply.redirect('/me', 303);
});
app.post('/logout', async (request, reply) => {
  await request.session.destroy();
  return reply.redirect('/me', 303);
});
app.get('/me', async ({ session }) => `user=${session.user} clicks=${session.clicks}`);
await app.listen({ port: Number(process.env.PORT) });
