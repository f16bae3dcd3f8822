import { Agent } from 'node:http';
import { connect as connectHttp2, type OutgoingHttpHeaders } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import {
  Client,
  type ClientTransport,
  keptConnections,
  type RequestOptions,
  type TestResponse,
} from '../../support/client.ts';
import { CounterCheck } from '../../support/load/checker.ts';
import type { User } from '../../support/load/load.ts';
import { responseOf } from '../rig/http2-rig.ts';
import type { Endpoint } from './line.ts';
import { textHeader } from './proxy-header.ts';

/** Clients that do all as it should be done, on a port that others attack. */

function open({ port, isSecure, isBehindProxies }: Endpoint, protocol: string): Socket {
  const raw = connect({ port, host: '127.0.0.1', noDelay: true });
  if (isBehindProxies) raw.write(textHeader());
  if (!isSecure) return raw;
  return connectTls({ socket: raw, rejectUnauthorized: false, ALPNProtocols: [protocol] });
}

function overHttp1(endpoint: Endpoint): ClientTransport {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  agent.createConnection = () => open(endpoint, 'http/1.1');
  return keptConnections(agent);
}

function overHttp2(endpoint: Endpoint): ClientTransport {
  const session = connectHttp2('https://a', { createConnection: () => open(endpoint, 'h2') });
  session.on('error', () => {});
  const ask = async (url: URL, { method = 'GET', headers = {}, body }: RequestOptions): Promise<TestResponse> => {
    const fields: OutgoingHttpHeaders = { ...headers, ':method': method, ':path': `${url.pathname}${url.search}` };
    const stream = session.request(fields, { endStream: body === undefined });
    const response = responseOf(stream);
    if (body !== undefined) stream.end(body);
    const { status, fields: got, body: text, isCut } = await response;
    if (isCut) throw new Error(`${method} ${url}: cut after ${text.length} bytes`);
    const outcome = [got['limpet-outcome'] ?? null].flat()[0] ?? null;
    return { status, headers: got as TestResponse['headers'], body: text, outcome, json: () => JSON.parse(text) };
  };
  return { fetch: ask, close: () => session.close() };
}

/** So many users of the counter app at this port; the last over HTTP/2 where it is spoken. Each has written once. */
export async function goodClients(endpoint: Endpoint, count: number): Promise<readonly User[]> {
  const make = async (at: number): Promise<User> => {
    const isHttp2 = endpoint.hasHttp2 && at === count - 1;
    const client = new Client(`http://127.0.0.1:${endpoint.port}`, isHttp2 ? overHttp2(endpoint) : overHttp1(endpoint));
    const check = new CounterCheck();
    check.wrote(await client.post('/api/counter'));
    return { client, check };
  };
  return Promise.all(Array.from({ length: count }, (_, at) => make(at)));
}
