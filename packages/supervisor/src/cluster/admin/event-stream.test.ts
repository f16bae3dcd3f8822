import { once } from 'node:events';
import { type ClientRequest, get, type IncomingMessage } from 'node:http';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { AdminPort } from './admin-port.test-suite.ts';

const ports: AdminPort[] = [];
const requests: ClientRequest[] = [];
afterEach(async () => {
  for (const request of requests.splice(0)) request.destroy();
  for (const port of ports.splice(0)) await port.close();
});

async function openPort(): Promise<AdminPort> {
  const port = await new AdminPort().open();
  ports.push(port);
  return port;
}

/** A client of the event stream. `events` are the frames received. */
async function watch(port: AdminPort, path = '/api/events', headers = {}) {
  const request = get(`${port.url}${path}`, { headers, agent: false });
  requests.push(request.on('error', () => {}));
  const [res] = (await once(request, 'response')) as [IncomingMessage];
  const events: { readonly event: string; readonly id: string; readonly data: string }[] = [];
  let text = '';
  res.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
    const frames = text.split('\n\n');
    text = frames.pop() ?? '';
    for (const frame of frames) {
      const field = (name: string) => new RegExp(`^${name}: (.*)$`, 'm').exec(frame)?.[1] ?? '';
      if (field('event') !== '') events.push({ event: field('event'), id: field('id'), data: field('data') });
    }
  });
  // A disconnect also emits an error, because the response never ends by itself.
  const closed = new Promise<void>((resolve) => res.on('error', () => {}).on('close', resolve));
  return { res, request, events, closed };
}

const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
};
const add = (port: AdminPort, text: string) => port.timeline.add({ kind: 'warning', node: null, text });
const textsOf = (events: readonly { readonly event: string; readonly data: string }[]) =>
  events.filter(({ event }) => event === 'happening').map(({ data }) => JSON.parse(data).text);

test('sends a snapshot at once, each event as it happens, and a snapshot soon after it', async () => {
  // Without the regular snapshots, only the event can cause the second one.
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const port = await openPort();
  const { res, events } = await watch(port);
  expect(res.headers['content-type']).toBe('text/event-stream; charset=utf-8');
  await until(() => events.length === 1);
  add(port, 'n2 died');
  await until(() => events.length >= 3);
  expect(events.map(({ event }) => event)).toEqual(['snapshot', 'happening', 'snapshot']);
});

test('sends a returning client each missed event once', async () => {
  const port = await openPort();
  for (const text of ['one', 'two', 'three']) add(port, text);
  const [first] = port.timeline.all;
  const byHeader = await watch(port, '/api/events', { 'last-event-id': String(first?.id) });
  const byQuery = await watch(port, `/api/events?after=${first?.id}`);
  const fresh = await watch(port);
  add(port, 'four');
  await until(() => [byHeader, byQuery, fresh].every(({ events }) => textsOf(events).includes('four')));
  expect(textsOf(byHeader.events)).toEqual(['two', 'three', 'four']);
  expect(textsOf(byQuery.events)).toEqual(['two', 'three', 'four']);
  expect(textsOf(fresh.events)).toEqual(['four']);
});

test('computes no snapshot without a client', async () => {
  const port = await openPort();
  const { request, events } = await watch(port);
  await until(() => events.length >= 2);
  request.destroy();
  const { snapshots } = port;
  // Longer than a snapshot takes to come; one may have been under way.
  await new Promise((resolve) => setTimeout(resolve, 1_200));
  expect(port.snapshots - snapshots).toBeLessThanOrEqual(1);
});

test('disconnects a client that does not read, and serves the others', async () => {
  const port = await openPort();
  const slow = await watch(port);
  const quick = await watch(port);
  await until(() => quick.events.length > 0);
  slow.res.pause();
  // 20 MB: more than the sockets of both sides take in.
  const text = 'x'.repeat(200_000);
  const heard = () => quick.events.filter(({ event }) => event === 'happening').length;
  for (let told = 0; told < 100; told += 1) {
    add(port, text);
    await until(() => heard() > told);
  }
  slow.res.resume();
  await slow.closed;
  expect(slow.events.length).toBeLessThan(100);
  add(port, 'still there');
  await until(() => heard() > 100);
});

test('refuses the 51st client with the reason', async () => {
  const port = await openPort();
  await Promise.all(Array.from({ length: 50 }, () => watch(port)));
  const { code, body } = await port.ask('/api/events');
  expect([code, JSON.parse(body).code]).toEqual([503, 'LIMPET_ADMIN_BUSY']);
});

test('sends a last snapshot when the port closes', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const port = await new AdminPort().open();
  const { events, closed } = await watch(port);
  await port.close();
  await closed;
  expect(events.map(({ event }) => event)).toEqual(['snapshot', 'snapshot']);
});
