import { Hono } from 'hono';
import { expect, test } from 'vitest';
import { limpetSession } from './hono.ts';

test.each([
  ['no bindings, as an old @hono/node-server does', undefined],
  ['other bindings', { database: {} }],
])('names the server that it needs if the caller passes %s', async (_, bindings) => {
  const app = new Hono().use(limpetSession()).onError((error, c) => c.text(error.message, 500));
  const response = await app.fetch(new Request('http://127.0.0.1/'), bindings);
  expect(await response.text()).toContain('@hono/node-server 1.7 or later');
});
