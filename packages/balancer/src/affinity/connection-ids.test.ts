import type { AffinityRequest, Stickiness } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { connectionOf, mayNameId, openedConnection, opensConnection } from './connection-ids.ts';
import { nodeStickiness } from './node-pool.ts';
import { type App, Browser, headersOf, hours, Site } from './site.test-suite.ts';

const requestOf = (target: string): AffinityRequest => ({
  method: 'GET',
  target,
  address: '192.0.2.1',
  isSecure: false,
  isPlainTarget: !mayNameId(target),
  ...headersOf({}),
});
const buffered = { setCookies: [], ...headersOf({}) };
const polling = '/socket.io/?EIO=4&transport=polling';

describe('connection ids', () => {
  test.each([
    [`${polling}&t=N8hyd7H&sid=lv_VI97HAXpY6yYWAAAC`, 'engine.io', 'lv_VI97HAXpY6yYWAAAC'],
    ['/socket.io/?sid=lv_VI97HAXpY6yYWAAAC&EIO=4&transport=websocket', 'engine.io', 'lv_VI97HAXpY6yYWAAAC'],
    ['/messages?sessionId=0b7e4c1a-52d3', 'mcp', '0b7e4c1a-52d3'],
    ['/messages/?session_id=0b7e4c1a52d3', 'mcp', '0b7e4c1a52d3'],
    ['/hub?id=WJxUEw54s6we1DtgYHeVYw&_=1', 'signalr', 'WJxUEw54s6we1DtgYHeVYw'],
    ['/echo/417/kq2mn4pl/xhr_send?t=1', 'sockjs', 'kq2mn4pl'],
    ['/echo/417/kq2mn4pl/eventsource', 'sockjs', 'kq2mn4pl'],
  ])('finds the id in %s', (target, protocol, id) => {
    expect(connectionOf(requestOf(target))).toEqual({ protocol, id });
  });

  test.each([polling, '/pages?sid=lv_VI97HAXpY6yYWAAAC', `${polling}&sid=%0d%0a`, '/item?id=7', '/echo/info?t=1'])(
    'finds none in %s',
    (target) => expect(connectionOf(requestOf(target))).toBeNull(),
  );

  test.each([
    ['0{"sid":"lv_VI97HAXpY6yYWAAAC","upgrades":["websocket"]}', 'lv_VI97HAXpY6yYWAAAC'],
    ['96:0{"sid":"Tr24Os4H0rT5jMDqAAAA","upgrades":[]}2:40', 'Tr24Os4H0rT5jMDqAAAA'],
    ['___eio[0]("96:0{\\"sid\\":\\"Tr24Os4H0rT5jMDqAAAA\\"}");', 'Tr24Os4H0rT5jMDqAAAA'],
    ['event: endpoint\ndata: /messages?sessionId=0b7e4c1a-52d3\n\n', '0b7e4c1a-52d3'],
    [': ping\r\n\r\nevent: endpoint\r\ndata: /messages/?session_id=0b7e4c1a52d3\r\n\r\n', '0b7e4c1a52d3'],
    ['{"connectionId":"WJxUEw54s6we1DtgYHeVYw","availableTransports":[]}', 'WJxUEw54s6we1DtgYHeVYw'],
    [
      '{"negotiateVersion":1,"connectionId":"WJxUEw54s6we1DtgYHeVYw","connectionToken":"EzD87fWpmWpiuAc8SExNUA"}',
      'EzD87fWpmWpiuAc8SExNUA',
    ],
    ['{"sid":"lv_VI97HAXpY6yYWAAAC"}', undefined],
    ['<p>0{"sid":"lv_VI97HAXpY6yYWAAAC"}', undefined],
    ['event: link\ndata: /messages?sessionId=0b7e4c1a-52d3\n\n', undefined],
  ])('reads the body %j', (body, id) => {
    expect(openedConnection(body)?.id).toBe(id);
  });

  test('reads only the bodies of handshakes', () => {
    const targets = [polling, '/hub/negotiate?negotiateVersion=1', '/hub/negotiate'];
    const others = [`${polling}&sid=a`, '/?sid=1', '/', '/negotiated', '/negotiate/terms'];
    expect([...targets, ...others].filter((target) => opensConnection(requestOf(target), buffered))).toEqual(targets);
  });
});

const insert = { kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
const methods: readonly (readonly [string, readonly Stickiness[]])[] = [
  ['the default of nodes', nodeStickiness],
  ['insert', [insert]],
  ['none', []],
];
const clients = Array.from({ length: 20 }, (_, client) => `client-${client}`);
const withoutCookies = (): Browser => new Browser('192.0.2.1', {});

describe.each(methods)('a client without cookies, with %s', (_, stickiness) => {
  /** Issues the id in the query, and repeats that of a request whether it knows it or not. */
  const mcp: App = (_upstream, _cookie, request) =>
    headersOf({ 'mcp-session-id': request.header('mcp-session-id') ?? request.target.slice('/mcp?'.length) });

  test('keeps its MCP session over a weekend', () => {
    const site = new Site(stickiness, { app: mcp });
    const homes = clients.map((id) => site.visit(withoutCookies(), `/mcp?${id}`));
    site.nowMs += 72 * hours;
    expect(new Set(homes).size).toBe(3);
    expect(clients.map((id) => site.visit(withoutCookies(), '/mcp', { headers: { 'mcp-session-id': id } }))).toEqual(
      homes,
    );
  });

  test('keeps its MCP session after another upstream has repeated the id', () => {
    const site = new Site(stickiness, { app: mcp, balancers: 2 });
    site.addBalancer();
    site.holdsPins = true;
    const call = (id: string) => site.visit(withoutCookies(), '/mcp', { by: 1, headers: { 'mcp-session-id': id } });
    const homes = clients.map((id) => site.visit(withoutCookies(), `/mcp?${id}`));
    site.nowMs += 1;
    expect(clients.map(call)).not.toEqual(homes);
    site.spread();
    expect(clients.map(call)).toEqual(homes);
  });

  test('posts to the upstream of its event stream, whose first event arrives in pieces', () => {
    const app: App = () => ({ isEventStream: true });
    const site = new Site(stickiness, { app });
    const homes = clients.map((id) => {
      const stream = site.send(withoutCookies(), '/sse');
      stream.respond('event: endpoint\n', 'data: /messages?sessionId=some-long-', `${id}\n\n`);
      return stream.to;
    });
    expect(clients.map((id) => site.visit(withoutCookies(), `/messages?sessionId=some-long-${id}`))).toEqual(homes);
  });

  test('sends to the upstream at which it polls with SockJS', () => {
    const site = new Site(stickiness);
    const homes = clients.map((id) => site.visit(withoutCookies(), `/echo/000/${id}/xhr`));
    expect(new Set(homes).size).toBe(3);
    expect(clients.map((id) => site.visit(withoutCookies(), `/echo/000/${id}/xhr_send`))).toEqual(homes);
  });
});
