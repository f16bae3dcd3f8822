// Requests as a browser sends them: a visit opens a connection from its own address, with TLS 1.3 and HTTP/2, makes ten requests on it, and closes it.
import { once } from 'node:events';
import { connect } from 'node:http2';
import { createSecureContext } from 'node:tls';
import { brotliDecompressSync, constants, gunzipSync } from 'node:zlib';

export const requestsPerVisit = 10;

/** The client offers one cipher and one key exchange, so that every side agrees on the same. No handshake is resumed. */
export const secureContext = createSecureContext({
  ca: [],
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256',
  ecdhCurve: 'X25519',
});

/** The name in the certificate of the tests. */
export const siteName = 'one.example';

/** Those of Chromium for a link within a site. */
const fields = {
  ':authority': siteName,
  'sec-ch-ua': '"Chromium";v="140", "Not=A?Brand";v="24"',
  'sec-ch-ua-mobile': '?0',
  'sec-ch-ua-platform': '"Linux"',
  'upgrade-insecure-requests': '1',
  'user-agent': 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36',
  accept:
    'text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/apng,*/*;q=0.8,application/signed-exchange;v=b3;q=0.7',
  'sec-fetch-site': 'same-origin',
  'sec-fetch-mode': 'navigate',
  'sec-fetch-user': '?1',
  'sec-fetch-dest': 'document',
  referer: `https://${siteName}/`,
  'accept-encoding': 'gzip, deflate, br, zstd',
  'accept-language': 'en-US,en;q=0.9',
  priority: 'u=0, i',
};

let visitCount = 0;

/** Limpet takes new visitors with the same address and headers for one browser, and sends them to one node. On Linux, all of 127/8 is loopback. */
function takeAddress() {
  visitCount += 1;
  return `127.1.${Math.floor(visitCount / 250) % 250}.${1 + (visitCount % 250)}`;
}

function openVisit(origin) {
  const settings = { initialWindowSize: 6 * 2 ** 20, headerTableSize: 65_536, enablePush: false };
  const tls = { secureContext, servername: siteName, rejectUnauthorized: false };
  const session = connect(origin, { ...tls, settings, localAddress: takeAddress() });
  session.on('error', () => {}).once('connect', () => session.setLocalWindowSize(15 * 2 ** 20));
  return { session, begun: 0, running: 0 };
}

/** Gets the page on a new connection, and then all of its files at once. Returns the bytes of the bodies as they were sent. */
export async function visitFirst(origin, files) {
  const { session } = openVisit(origin);
  let bytes = 0;
  const get = async (path) => {
    const stream = session.request({ ':path': path, ...fields });
    const [head] = await once(stream, 'response');
    if (head[':status'] !== 200 || (!head['content-encoding'] && head['content-length'] >= 1024))
      throw new Error(`${path} is no compressed 200`);
    for await (const piece of stream) bytes += piece.length;
  };
  await get('/');
  await Promise.all(files.map(get));
  session.close();
  return bytes;
}

/** So many bytes of a compressed page contain the app's counter. To decode more would take processor time from the sides. */
const startBytes = 1_000;

function decodeStart(coding, pieces) {
  const start = Buffer.concat(pieces).subarray(0, startBytes);
  if (coding === 'br') return brotliDecompressSync(start, { finishFlush: constants.BROTLI_OPERATION_FLUSH });
  return coding === 'gzip' ? gunzipSync(start, { finishFlush: constants.Z_SYNC_FLUSH }) : start;
}

/** Stands in for an `Agent` in `exchange`. Each cookie is a user with a connection of their own. */
export class BrowserAgent {
  #visits = new Map();

  /** Of all responses so far. */
  received = { responses: 0, bytes: 0 };

  /** The result has only the start of the body, which has the app's counter. */
  exchange({ origin, pathname }, { method, cookie }) {
    const known = this.#visits.get(cookie);
    const visit = known === undefined || known.session.closed || known.session.destroyed ? openVisit(origin) : known;
    const isLast = !cookie || ++visit.begun === requestsPerVisit;
    if (isLast) this.#visits.delete(cookie);
    else this.#visits.set(cookie, visit);
    visit.isOver = isLast;
    visit.running += 1;
    const own = { ':method': method, ':path': pathname, ...(method === 'POST' && { 'content-length': 0 }) };
    const stream = visit.session.request({ ...own, ...fields, ...(cookie && { cookie }) }, { endStream: true });
    return new Promise((resolve, reject) => {
      let [head, bytes] = [{}, 0];
      const pieces = [];
      stream.on('response', (received) => {
        head = received;
      });
      stream.on('data', (piece) => {
        if (bytes < startBytes) pieces.push(piece.subarray(0, startBytes));
        bytes += piece.length;
      });
      stream.on('error', reject).on('close', () => {
        if (--visit.running === 0 && visit.isOver) visit.session.close();
        const sets = head['set-cookie'] ?? [];
        this.received.responses += 1;
        this.received.bytes += bytes;
        resolve({
          status: head[':status'],
          set: sets[0],
          sets,
          get text() {
            return decodeStart(head['content-encoding'], pieces).toString('latin1');
          },
        });
      });
    });
  }

  destroy() {
    for (const { session } of this.#visits.values()) session.destroy();
  }
}
