import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { messageBuffer, SocketWriter } from './bytes.ts';

/** Both ends of a connection. The client reads nothing until a test does. */
async function connectPair(): Promise<{ readonly client: Socket; readonly socket: Socket }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  server.close();
  onTestFinished(() => {
    client.destroy();
    socket.destroy();
  });
  return { client, socket };
}

const send = (writer: SocketWriter, message: string): boolean => writer.send(messageBuffer.begin().text(message));

test('asks to wait for a client that does not read, and delivers every byte once and in order', async () => {
  const { client, socket } = await connectPair();
  const writer = new SocketWriter(socket);
  const messages: string[] = [];
  for (let refusals = 0; refusals < 3;) {
    const message = `${messages.length} `.repeat(9_001);
    messages.push(message);
    if (!send(writer, message)) refusals += 1;
  }
  let isSent = false;
  writer.whenSent(() => {
    isSent = true;
    socket.end();
  });
  expect(isSent).toBe(false);
  expect((await text(client)) === messages.join('')).toBe(true);
});

test('writes nothing to a connection that reuses the descriptor of a destroyed socket', async () => {
  const old = await connectPair();
  const writer = new SocketWriter(old.socket);
  old.socket.destroy();
  await once(old.socket, 'close');
  const pairs = [await connectPair(), await connectPair()];
  send(writer, 'for the old client');
  const ends = pairs.flatMap(({ client, socket }) => [client, socket]);
  for (const end of ends) end.end();
  expect(await Promise.all(ends.map((end) => text(end)))).toEqual(['', '', '', '']);
});

test('reports an error when the client has reset its connection', async () => {
  const { client, socket } = await connectPair();
  const writer = new SocketWriter(socket);
  await (client.connecting && once(client, 'connect'));
  const failed = once(socket, 'error');
  client.resetAndDestroy();
  send(writer, 'late');
  expect(await failed).toEqual([expect.objectContaining({ code: expect.stringMatching(/^(EPIPE|ECONNRESET)$/) })]);
});
