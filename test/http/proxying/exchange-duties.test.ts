import { nodeIdAt } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';
import { rigOfFile } from '../rig/rig-of-file.ts';
import type { ReadRequest } from '../rig/strict-reader.ts';

/**
 * What an intermediary owes both sides over a whole exchange, and several on a connection (RFC 9110, 9112, 6455). Every
 * test compares the bytes that the client or the upstream received; the numbers are those of test/http/README.md.
 */

const rig = await rigOfFile();

describe('the balancer', () => {
  const withBody = (got: ReadRequest) => (got.body.length > 0 ? `${got.body.length}` : 'none');

  test('sends 100 for Expect, and forwards a short body with its request, without Expect', async () => {
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, withBody(got)));
    const client = rig.client();
    client.send(request('/d17', ['Content-Length: 3', 'expect: 100-Continue'], 'POST'));
    await until(() => client.text !== '');
    expect(client.text).toBe('HTTP/1.1 100 Continue\r\n\r\n');
    client.send('abc');
    expect((await client.finals(1))[0]?.body).toBe('3');
    expect(rig.upstream.bytes).not.toMatch(/expect/i);
  });

  test('responds with 503 at the deadline if no worker takes a request with Expect, and never asks for its body', async () => {
    const lonely = await Rig.start({ welcome: { deadlineMs: 100 } });
    lonely.cluster.publishWithout([nodeIdAt(1)]);
    lonely.cluster.tell({ kind: 'probe', sequence: 1 });
    await lonely.cluster.until('probed');
    const client = await lonely.ask(request('/d17', ['Content-Length: 3', 'Expect: 100-continue'], 'POST'));
    expect(client.text).toMatch(/^HTTP\/1\.1 503 /);
    await lonely.close();
  });

  test('ignores Expect in HTTP/1.0, and responds with 417 to an unknown expectation', async () => {
    const old = await rig.ask(request('/d17', ['Content-Length: 1', 'Expect: 100-continue'], 'POST', 'x', '1.0'));
    expect(old.text).toMatch(/^HTTP\/1\.1 200 /);
    for (const expectation of ['200-ok', '100-continue, x', 'x;100-continue', '']) {
      const before = rig.upstream.bytes;
      const { response } = await rig.ask(request('/d17', ['Content-Length: 1', `Expect: ${expectation}`], 'POST', 'x'));
      expect([response?.status, rig.upstream.bytes === before], expectation).toEqual([417, true]);
    }
  });

  test('sends a POST only once when its connection breaks, and a GET twice at most', async () => {
    rig.upstream.script = (_, connection) => connection.socket.destroy();
    for (const [method, times] of [
      ['POST', 1],
      ['GET', 2],
    ] as const) {
      const before = rig.upstream.requests.length;
      const { response } = await rig.ask(request('/d21', [], method));
      expect([response?.status, rig.upstream.requests.length - before], method).toEqual([502, times]);
    }
  });

  test("lets the client read an early response to 10 MB, and does not reuse the worker's connection", async () => {
    let refusing = '';
    rig.upstream.onBytes = (connection) => {
      if (refusing !== '') return;
      refusing = /^POST \/d24[\s\S]*limpet-request: ([0-9a-f]{32})/.exec(connection.rest)?.[1] ?? '';
      connection.send(`HTTP/1.1 413 x\r\nlimpet-request: ${refusing}\r\nContent-Length: 4\r\n\r\nmuch`);
    };
    const size = 10_000_000;
    const client = rig.client();
    client.send(request('/d24', [`Content-Length: ${size}`], 'POST', 'x'.repeat(size)));
    await client.closed();
    expect(client.responses.finals.map(({ status, body }) => [status, body])).toEqual([[413, 'much']]);
    const spent = rig.upstream.connections.find(({ bytes }) => bytes.includes(refusing));
    await until(() => spent?.isClosed === true);
    expect((await rig.ask(request('/after'))).response?.body).toBe('GET /after');
  });

  test("keeps one side's connection open when the other side closes its own", async () => {
    rig.upstream.script = (got, connection) => {
      connection.send(responseTo(got, 'ok', ['Connection: close']));
      connection.socket.end();
    };
    const client = rig.client();
    client.send(request('/d25'));
    await client.finals(1);
    client.send(request('/d25'));
    expect((await client.finals(2)).map(({ status }) => status)).toEqual([200, 200]);
    expect(client.text).not.toMatch(/connection: close/i);
    rig.upstream.script = respondWithTarget;
    await rig.ask(request('/d25'));
    const used = rig.upstream.open.filter(({ bytes }) => bytes !== '');
    const countClosed = (): number =>
      rig.upstream.connections.filter(({ bytes, isClosed }) => bytes !== '' && isClosed).length;
    const closed = countClosed();
    expect(used).not.toEqual([]);
    for (const lines of [
      ['Connection: close'],
      ['Connection: keep-alive, close'],
      ['Connection: Close', 'Connection: x'],
      ['Connection: close\t'],
    ]) {
      const last = await rig.ask(request('/d25', lines) + request('/ignored'));
      await last.closed();
      expect(
        last.responses.finals.map(({ body }) => body),
        lines.join(),
      ).toEqual(['GET /d25']);
    }
    expect(countClosed()).toBe(closed);
  });

  test('keeps an HTTP/1.0 connection for as long as its requests ask for that', async () => {
    const client = await rig.ask(
      request('/kept', ['Connection: Keep-Alive'], 'GET', '', '1.0') + request('/last', [], 'GET', '', '1.0'),
    );
    await client.closed();
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['GET /kept', 'GET /last']);
    expect(client.text.match(/(?<=connection: ).*/gi)).toEqual(['keep-alive', 'close']);
  });

  test('closes an HTTP/1.0 connection after a response without a length, whatever it asks for', async () => {
    rig.upstream.script = (got, connection) => {
      rig.upstream.script = respondWithTarget;
      const head = responseTo(got, '').replace(/content-length: 0/i, 'Transfer-Encoding: chunked');
      connection.send(`${head}8\r\nGET /d25\r\n0\r\n\r\n`);
    };
    const client = await rig.ask(
      request('/d25', ['Connection: keep-alive'], 'GET', '', '1.0') + request('/ignored', [], 'GET', '', '1.0'),
    );
    await client.closed();
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['GET /d25']);
    expect(client.text).not.toMatch(/connection: keep-alive/i);
  });

  test('neither runs a request behind a close in a trailer, nor lets it wait for ever', async () => {
    const chunks = '0\r\nConnection: close\r\n\r\n';
    const first = request('/first', ['Transfer-Encoding: chunked'], 'POST', chunks);
    const client = await rig.ask(first + request('/behind'));
    await client.closed();
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['POST /first']);
    const later = await rig.ask(first);
    later.send(request('/behind'));
    await later.closed();
    expect(later.responses.finals.map(({ body }) => body)).toEqual(['POST /first']);
  });

  test('runs pipelined requests one after the other, and responds in order', async () => {
    const held: (() => void)[] = [];
    rig.upstream.script = (got, connection) => held.push(() => respondWithTarget(got, connection));
    const client = rig.client();
    client.send(['/1', '/2', '/3'].map((target) => request(target)).join(''));
    for (let at = 0; at < 3; at++) {
      await until(() => held.length > at);
      await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
      expect(held).toHaveLength(at + 1);
      held[at]?.();
    }
    expect((await client.finals(3)).map(({ body }) => body)).toEqual(['GET /1', 'GET /2', 'GET /3']);
  });

  test('responds to a running request first, and then to the garbage, WebSocket or CONNECT behind it', async () => {
    for (const [behind, status] of [
      ['\x16\x03\x01garbage', 400],
      ['CONNECT b:443 HTTP/1.1\r\nHost: b\r\n\r\n', 405],
      [request('/ws', ['Connection: Upgrade', 'Upgrade: websocket']), 400],
    ] as const) {
      let respond = (): void => {};
      rig.upstream.script = (got, connection) => {
        respond = () => respondWithTarget(got, connection);
      };
      const client = rig.client();
      const before = rig.upstream.requests.length;
      client.send(request('/first') + behind);
      await until(() => rig.upstream.requests.length > before);
      await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
      expect(client.text).toBe('');
      respond();
      await client.closed();
      const { finals } = client.responses;
      expect(
        finals.map((final) => final.status),
        behind,
      ).toEqual([200, status]);
      expect(finals[0]?.body).toBe('GET /first');
    }
  });

  test('serves a hundred requests behind a running one, and closes the connection at one more', async () => {
    for (const [count, served] of [
      [100, 101],
      [101, 1],
    ] as const) {
      let respond = (): void => {};
      rig.upstream.script = (got, connection) => {
        if (got.target === '/first') respond = () => respondWithTarget(got, connection);
        else respondWithTarget(got, connection);
      };
      const before = rig.upstream.requests.length;
      const client = rig.client();
      // In the careful lane, whose parser reads ahead; the fast one leaves them where they are.
      client.send(request('/first', ['Keep-Alive: 1']));
      await until(() => rig.upstream.requests.length > before);
      client.send(request('/next').repeat(count));
      await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
      respond();
      await until(() => client.isClosed || client.responses.finals.length > count);
      expect(rig.upstream.requests.length - before, String(count)).toBe(served);
      expect(client.isClosed).toBe(count === 101);
    }
  });

  test('sends all of a large response to a slow reader before it refuses the WebSocket behind it', async () => {
    const body = 'x'.repeat(5_000_000);
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, body));
    const client = rig.client();
    client.socket.pause();
    client.send(request('/large') + request('/ws', ['Connection: Upgrade', 'Upgrade: websocket']));
    // The balancer has read both, and the answer fills every buffer on its way.
    for (let round = 0; round < 20; round++) await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    client.socket.resume();
    await client.closed();
    expect(client.responses.finals.map((final) => [final.status, final.body.length > 1_000])).toEqual([
      [200, true],
      [400, false],
    ]);
    expect(client.responses.finals[0]?.body.length).toBe(body.length);
  });

  test.each([
    ['a refused request', 'GET / HTTP/1.1\r\nHost: a b\r\n\r\n', 400],
    ['a refused coding', request('/', ['Transfer-Encoding: ,chunked'], 'POST', '0\r\n\r\n'), 400],
    ['TRACE', request('/', [], 'TRACE'), 405],
    ['HTTP/1.0', request('/', [], 'GET', '', '1.0'), 200],
    ['HTTP/1.0 with keep-alive and close', request('/', ['Connection: keep-alive, close'], 'GET', '', '1.0'), 200],
    [
      'chunks in HTTP/1.0',
      request('/', ['Connection: keep-alive', 'Transfer-Encoding: chunked'], 'POST', '0\r\n\r\n', '1.0'),
      400,
    ],
  ])('runs no request behind %s', async (_, first, status) => {
    const before = rig.upstream.requests.length;
    const client = rig.client();
    client.send(first + request('/smuggled').repeat(3));
    await client.closed();
    expect(client.responses.finals.map((final) => final.status)).toEqual([status]);
    expect(rig.upstream.requests.slice(before).map(({ target }) => target)).toEqual(status === 200 ? ['/'] : []);
  });

  test('does not reuse a connection that has bytes behind its response', async () => {
    const extra = 'HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nEVIL';
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'ok') + extra);
    const client = await rig.ask(request('/d26?extra'));
    expect(client.response?.body).toBe('ok');
    rig.upstream.script = respondWithTarget;
    expect((await rig.ask(request('/after'))).response?.body).toBe('GET /after');
    const spent = rig.upstream.connections.find(({ bytes }) => bytes.includes('/d26?extra'));
    await until(() => spent?.isClosed === true);
    expect(spent?.bytes).not.toContain('/after');
  });
});
