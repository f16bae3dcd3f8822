import { limpetSession } from 'limpet/koa';
import { add, logIn, show } from './account.mjs';

const routes = {
  login: async (ctx, name) => {
    await ctx.session.regenerate();
    logIn(ctx.session, name);
  },
  add: (ctx, item) => add(ctx.session, item),
  logout: (ctx) => ctx.session.destroy(),
};

export const makeApp = (Koa) =>
  new Koa().use(limpetSession()).use(async (ctx) => {
    const [, action, argument] = ctx.path.split('/');
    if (ctx.method === 'POST') await routes[action](ctx, argument);
    ctx.body = show(ctx.session);
  });
