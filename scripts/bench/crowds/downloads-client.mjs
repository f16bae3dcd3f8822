import http2 from 'node:http2';
import tls from 'node:tls';
import { secureContext, siteName } from '../site/browser.mjs';

/** Sends a GET over a new TCP connection, and stops reading after the first bytes of the response. Never rejects. */
export function request(tcp, protocol, path, coding) {
  const ALPNProtocols = [protocol === 'http2' ? 'h2' : 'http/1.1'];
  const socket =
    protocol === 'http' ? tcp : tls.connect({ socket: tcp, secureContext, rejectUnauthorized: false, ALPNProtocols });
  return new Promise((resolve) => {
    const end = (isServed) => resolve({ isServed, close: () => socket.destroy() });
    const fail = () => end(false);
    socket.on('error', fail).on('close', fail);
    if (protocol === 'http2') {
      const session = http2.connect(`https://${siteName}`, { createConnection: () => socket }).on('error', fail);
      const stream = session.request({ ':path': path, 'accept-encoding': coding }).on('error', fail);
      stream.on('response', (head) => end(head[':status'] === 200));
      return;
    }
    socket.write(`GET ${path} HTTP/1.1\r\nhost: ${siteName}\r\naccept-encoding: ${coding}\r\n\r\n`);
    socket.once('data', (bytes) => {
      socket.pause();
      end(bytes.toString('latin1', 9, 12) === '200');
    });
  });
}
