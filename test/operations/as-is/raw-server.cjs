// A server that ends each exchange as its path says: /<status>/<what it does with the body>/<how the response ends>. It has no time limit, as
// a thread of gunicorn has none, so only the relay can end a connection that it holds.
const { appendFileSync, existsSync } = require('node:fs');
const { createServer } = require('node:net');

const head = (status, length) => `HTTP/1.1 ${status} Said\r\nContent-Length: ${length}\r\n\r\n`;

const endings = {
  whole: (socket, status) => socket.write(`${head(status, 2)}ok`),
  closed: (socket, status) => socket.end(`${head(status, 2)}ok`),
  reset: (socket, status) => socket.write(`${head(status, 2)}ok`, () => socket.resetAndDestroy()),
  cut: (socket, status) => socket.end(`${head(status, 200_000)}half`),
  endless: (socket, status) => socket.write(`${head(status, 200_000)}half`),
};

function serve(socket, first) {
  const [, status, body, ending] = first.split(' ')[1].split('/');
  if (status === 'break') {
    appendFileSync('notes', `break ${body}\n`);
    return socket.destroy();
  }
  if (status === 'import') {
    // It responds first, and reads the body after a pause.
    socket.pause().write(head(202, 0));
    socket.once('close', () => appendFileSync('notes', `import ${socket.bytesRead - first.indexOf('\r\n\r\n') - 4}\n`));
    return setTimeout(() => socket.resume(), Number(body));
  }
  if (body === 'paused') {
    socket.pause();
    setTimeout(() => socket.resume(), 700);
  }
  endings[ending](socket, status);
}

createServer({ allowHalfOpen: true }, (socket) => {
  socket.on('error', () => {});
  // It keeps a connection open that ends without a byte.
  socket.on('end', () => socket.bytesRead > 0 && socket.destroy());
  socket.on(
    'data',
    (bytes) => /^(GET|POST) /.test(bytes.toString('latin1', 0, 5)) && serve(socket, bytes.toString('latin1')),
  );
}).listen(process.env.PORT, '127.0.0.1', () => {
  if (!existsSync('broken')) return;
  // As gunicorn with broken code: the port is open while the app loads, and nothing accepts.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_500);
  process.exit(3);
});
