import { once } from 'node:events';
import { createServer, IncomingMessage, type RequestListener, request, type Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import express from 'express';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { keepPrototypes } from './app-server.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close().closeAllConnections();
});

/** Requests the paths in order. Returns the initial prototypes of each request and response. */
async function ask(server: Server, handler: RequestListener, paths: string[], nodeMajor = 20) {
  const begun = keepPrototypes(server, nodeMajor);
  const came: [object, object][] = [];
  server.on('request', (req, res) => {
    came.push([Object.getPrototypeOf(req), Object.getPrototypeOf(res)]);
    handler(req, res);
    begun(req, res);
  });
  servers.push(server.listen(0, '127.0.0.1'));
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  for (const path of paths) {
    const [response] = (await once(request({ port, path, host: '127.0.0.1' }).end(), 'response')) as [IncomingMessage];
    expect(response.resume().statusCode).toBe(200);
    await once(response, 'end');
  }
  return came;
}

const own: [object, object] = [IncomingMessage.prototype, ServerResponse.prototype];
const respond = (req: express.Request, res: express.Response): void => void res.json({ path: req.path });

test('creates requests and responses with the prototypes of Express from the second request on', async () => {
  const app = express().get('/', respond);
  const came = await ask(createServer(), app, ['/', '/', '/']);
  expect(came).toEqual([own, [app.request, app.response], [app.request, app.response]]);
  expect(app.request).toBeInstanceOf(IncomingMessage);
  expect(app.response).toBeInstanceOf(ServerResponse);
});

test('uses the prototypes of the whole app when a mounted part gets the first request', async () => {
  const part = express().get('/', respond);
  const app = express().get('/', respond).use('/part', part);
  const [, second] = await ask(createServer(), app, ['/part', '/']);
  expect(second?.[0]).toBe(app.request);
  expect(second?.[1]).toBe(app.response);
  expect(Object.getPrototypeOf(part.request)).toBe(app.request);
});

test('keeps the classes that an app has set, and those of a Node that needs no help', async () => {
  class Named extends IncomingMessage {}
  const app = express().get('/', respond);
  const named = await ask(createServer({ IncomingMessage: Named }), app, ['/', '/']);
  expect(named[1]?.[0]).toBe(Named.prototype);
  expect(await ask(createServer(), app, ['/', '/'], 24)).toEqual([own, own]);
});

test('leaves Node’s objects to an app that replaces no prototypes', async () => {
  const plain = (_req: IncomingMessage, res: ServerResponse): void => void res.end();
  expect(await ask(createServer(), plain, ['/', '/'])).toEqual([own, own]);
});

test('gives a prototype that an app has made for one request to no other', async () => {
  const personal = (req: IncomingMessage, res: ServerResponse): void => {
    if (req.url === '/me')
      Object.setPrototypeOf(req, Object.create(IncomingMessage.prototype, { user: { value: 'ada' } }));
    res.end();
  };
  expect(await ask(createServer(), personal, ['/me', '/', '/'])).toEqual([own, own, own]);
});

test('gives requests and responses room for the properties that middleware adds, so that V8 keeps them fast', async () => {
  setFlagsFromString('--allow-natives-syntax');
  onTestFinished(() => setFlagsFromString('--no-allow-natives-syntax'));
  const isFast = runInThisContext('(object) => %HasFastProperties(object)') as (object: object) => boolean;
  const forms: boolean[][] = [];
  const app = express().get('/', (req, res) => {
    Object.assign(req, { session: 1, sessionID: 1, sessionStore: 1, user: 1, cookies: 1, body: 1 });
    forms.push([isFast(req), isFast(res)]);
    res.end();
  });
  await ask(createServer(), app, Array(20).fill('/'));
  expect(forms.at(-1)).toEqual([true, true]);
});
