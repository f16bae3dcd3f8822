// Changes a session by giving a copy of it to the store, at /<version of the plugin>/<rolling>/pay?by=<way to copy>.
import cookie from '@fastify/cookie';
import later from '@fastify/session';
import fastify from 'fastify';
import earlier from 'fastify-session-11.1';

const copiers = {
  spread: (session) => ({ ...session }),
  // With the class and the symbols, as lodash makes it.
  clone: (session) => Object.assign(Object.create(Object.getPrototypeOf(session)), session),
  json: (session) => JSON.parse(JSON.stringify(session)),
};

async function shop(app, { plugin, rolling, prefix }) {
  await app.register(plugin, { secret: prefix.padEnd(32, 's'), rolling, cookie: { secure: false, path: prefix } });
  app.get('/plan', async ({ session }) => (session.plan ??= 'free'));
  app.get('/out', ({ session }) => session.destroy().then(() => 'out'));
  app.get('/pay', async ({ session, sessionStore, query, headers }) => {
    if (query.meanwhile)
      await fetch(`http://${headers.host}${prefix}/${query.meanwhile}`, { headers: { cookie: headers.cookie } });
    for (const plan of query.plans.split(',')) {
      const copy = Object.assign(copiers[query.by](session), { plan });
      await new Promise((done) => sessionStore.set(session.sessionStoreId ?? session.sessionId, copy, done));
    }
    return 'ok';
  });
}

const app = fastify().register(cookie);
for (const [name, plugin] of Object.entries({ earlier, later }))
  for (const rolling of [false, true]) app.register(shop, { plugin, rolling, prefix: `/${name}/${rolling}` });
await app.listen({ port: Number(process.env.PORT), host: '127.0.0.1' });
