// The visits of browser.mjs over plain HTTP/1.1. Node's own client would use as much CPU time as the proxy that it measures.
import { connect } from 'node:net';
import { requestsPerVisit } from './browser.mjs';

/** Returns null until `text` is a whole response. */
function parseResponse(text) {
  const headEnd = text.indexOf('\r\n\r\n');
  if (headEnd < 0) return null;
  const head = text.slice(0, headEnd);
  const length = /\r\ncontent-length: (\d+)/i.exec(head)?.[1];
  if (length === undefined) throw new Error(`a response has no Content-Length: ${head}`);
  if (text.length < headEnd + 4 + Number(length)) return null;
  return { status: Number(head.slice(9, 12)), set: /\r\nset-cookie: (.*)/i.exec(head)?.[1] };
}

/** Carries one request at a time. */
class Connection {
  #text = '';
  #pending = null;

  constructor({ hostname, port }) {
    this.socket = connect({ host: hostname, port: Number(port), noDelay: true });
    this.socket.on('data', (piece) => this.#read(piece));
    this.socket.on('error', () => {}).on('close', () => this.#pending?.reject(new Error('the connection has closed')));
  }

  send(request) {
    this.#pending = Promise.withResolvers();
    this.socket.write(request, 'latin1');
    return this.#pending.promise;
  }

  #read(piece) {
    this.#text += piece.toString('latin1');
    const response = parseResponse(this.#text);
    if (response === null) return;
    this.#pending.resolve(response);
    [this.#text, this.#pending] = ['', null];
  }
}

/** Stands in for an `Agent` in `exchange`. Each cookie is a user, who opens another connection if all of theirs are busy. */
export class PlainBrowserAgent {
  #visits = new Map();

  async exchange(target, { method, cookie }) {
    const visit = this.#visits.get(cookie) ?? { idle: [], begun: 0, isOver: false };
    visit.isOver = !cookie || ++visit.begun === requestsPerVisit;
    if (visit.isOver) this.#visits.delete(cookie);
    else this.#visits.set(cookie, visit);
    const known = visit.idle.pop();
    const connection = known?.socket.writable ? known : new Connection(target);
    const lines = `${cookie ? `Cookie: ${cookie}\r\n` : ''}${method === 'POST' ? 'Content-Length: 0\r\n' : ''}`;
    const response = await connection.send(
      `${method} ${target.pathname} HTTP/1.1\r\nHost: ${target.host}\r\n${lines}\r\n`,
    );
    visit.idle.push(connection);
    if (visit.isOver) for (const { socket } of visit.idle.splice(0)) socket.destroy();
    return response;
  }

  destroy() {
    for (const { idle } of this.#visits.values()) for (const { socket } of idle) socket.destroy();
  }
}
