import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { Server, Socket } from 'node:net';
import { expect, test } from 'vitest';
import { takeListeners } from './take-listeners.ts';

test('calls every listener that it has taken, and the server calls none', () => {
  const [server, socket] = [new Server(), new Socket()];
  const called: string[] = [];
  for (const name of ['first', 'second']) server.on('connection', () => called.push(name));
  const serve = takeListeners(server, 'connection');
  server.emit('connection', socket);
  expect(called).toEqual([]);
  serve(socket);
  expect(called).toEqual(['first', 'second']);
});

test.each([
  ['HTTP', 'connection', () => createServer()],
  ['HTTPS', 'connection', () => createTlsServer()],
  ['HTTPS', 'secureConnection', () => createTlsServer()],
] as const)("refuses Node's %s server only if it has no listener for %s", (_, event, create) => {
  expect(() => takeListeners(create(), event)).not.toThrow();
  expect(() => takeListeners(create().removeAllListeners(event), event)).toThrow(`has no listener for '${event}'`);
});
