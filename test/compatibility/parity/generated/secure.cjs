// A preload that gives the unchanged app Node's own server for TLS or HTTP/2, where Limpet has its balancer.
const { readFileSync } = require('node:fs');
const http = require('node:http');
const http2 = require('node:http2');
const https = require('node:https');

const { SITE_CERT, SITE_KEY, SITE_PROTOCOL } = process.env;
const files = { cert: readFileSync(SITE_CERT), key: readFileSync(SITE_KEY) };

http.createServer = (handler) =>
  SITE_PROTOCOL === 'HTTP/2'
    ? http2.createSecureServer({ ...files, allowHTTP1: true }, handler)
    : https.createServer(files, handler);

// express-session uses these two, which only a response of HTTP/1 has.
Object.defineProperties(http2.Http2ServerResponse.prototype, {
  _header: {
    get() {
      return this.headersSent;
    },
  },
  _implicitHeader: {
    value() {
      this.writeHead(this.statusCode);
    },
  },
});
