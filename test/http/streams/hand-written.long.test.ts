import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';

const source = `
require('node:http').createServer((req, res) => {
  if (req.url === '/identity') {
    res.writeHead(200, { 'content-type': 'text/event-stream', 'transfer-encoding': 'identity' }).write('data: one\\n\\n');
    return res.end('data: two\\r\\n\\r\\n');
  }
  const lines = ['HTTP/1.1 200 OK\\n', 'Content-Type: text/event-stream\\n', '\\n', 'data: one\\n\\n', 'data: two\\r\\n\\r\\n'];
  for (const piece of req.url === '/lines' ? lines : [lines.join('')]) req.socket.write(piece);
  req.socket.end();
}).listen(process.env.PORT);`;

test("delivers an app's hand-written event streams byte for byte, and ends them", async () => {
  const app = join(temporaryFolder(), 'app.cjs');
  writeFileSync(app, source);
  const { url } = await startCluster({ app, nodes: 1 });
  for (const path of ['/identity', '/lines', '/at-once'])
    expect(await fetchOnce(new URL(path, url)), path).toMatchObject({
      headers: { 'content-type': 'text/event-stream' },
      body: 'data: one\n\ndata: two\r\n\r\n',
    });
});
