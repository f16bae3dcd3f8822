import fastifyCookie from '@fastify/cookie';
import fastify from 'fastify';
import { limpet } from 'limpet/fastify-session';
import { add, logIn, show } from './account.mjs';

export async function makeApp(fastifySession) {
  const app = fastify({ trustProxy: 'loopback' });
  await app.register(fastifyCookie);
  await app.register(fastifySession, {
    ...limpet(),
    secret: 'a secret of at least thirty-two characters',
    cookie: { secure: 'auto' },
  });

  app.get('/', (request) => show(request.session));
  app.post('/login/:name', async (request) => {
    await request.session.regenerate();
    logIn(request.session, request.params.name);
    return show(request.session);
  });
  app.post('/add/:item', (request) => {
    add(request.session, request.params.item);
    return show(request.session);
  });
  app.post('/logout', async (request) => {
    await request.session.destroy();
    return show(request.session);
  });
  await app.ready();
  return app.routing;
}
