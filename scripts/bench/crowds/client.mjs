// A client that costs little, because it shares the processors with what it measures. It expects small responses with a Content-Length.
import tls from 'node:tls';
import { secureContext } from '../site/browser.mjs';

/** Each connection makes a full handshake, as that of a new visitor does. */
const connect = ({ port }) =>
  tls.connect({ port: Number(port), host: '127.0.0.1', secureContext, rejectUnauthorized: false });

export class Connection {
  #socket;
  #received = '';
  #respond = () => {};

  constructor(url) {
    this.#socket = connect(url).setNoDelay().setEncoding('latin1');
    this.#socket.on('data', (text) => this.#read(text));
    this.#socket.on('error', () => {}).on('close', () => this.#respond({ status: 0, head: '' }));
  }

  get isClosed() {
    return this.#socket.destroyed;
  }

  /** Resolves with the status and the head. The status is 0 if the connection has ended. `rest`: the last header lines, and the body. */
  ask(target, cookie, rest = '\r\n') {
    return new Promise((resolve) => {
      this.#respond = resolve;
      this.#socket.write(`${target} HTTP/1.1\r\nhost: localhost\r\n${cookie ? `cookie: ${cookie}\r\n` : ''}${rest}`);
    });
  }

  close() {
    this.#socket.destroy();
  }

  #read(text) {
    this.#received += text;
    const end = this.#received.indexOf('\r\n\r\n');
    if (end < 0) return;
    const head = this.#received.slice(0, end);
    if (this.#received.length < end + 4 + Number(/content-length: (\d+)/i.exec(head)?.[1] ?? 0)) return;
    this.#received = '';
    if (/connection: close/i.test(head)) this.close();
    this.#respond({ status: Number(head.slice(9, 12)), head });
  }
}

/** The cookies of so many new users. */
export async function signIn(url, count) {
  const connection = new Connection(url);
  const cookies = [];
  while (cookies.length < count) cookies.push(/set-cookie: ([^;]+)/i.exec((await connection.ask('GET /')).head)[1]);
  connection.close();
  return cookies;
}

/** Each user clicks without a pause on a new connection, for `forMs`. Resolves with the wait of each served click, and how many failed. */
export async function clickFor(url, cookies, path, forMs) {
  const endsAt = performance.now() + forMs;
  const waits = [];
  let failed = 0;
  const clickOn = async (cookie) => {
    let connection = new Connection(url);
    for (let beganAt = performance.now(); beganAt < endsAt; beganAt = performance.now()) {
      if (connection.isClosed) connection = new Connection(url);
      const { status } = await connection.ask(`GET ${path}`, cookie);
      if (status === 200) waits.push(performance.now() - beganAt);
      else failed += 1;
    }
    connection.close();
  };
  await Promise.all(cookies.map(clickOn));
  return { waits, failed, tookMs: performance.now() - endsAt + forMs };
}
