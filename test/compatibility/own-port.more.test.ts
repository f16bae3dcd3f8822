import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../support/cluster.ts';

test.each([
  ['the port that Limpet names', 'process.env.PORT'],
  ['a port of its own choice', '3000'],
])('an app that listens on %s can call it at once, and later', async (_, port) => {
  const folder = temporaryFolder();
  const app = join(folder, 'app.mjs');
  writeFileSync(
    app,
    `import { createServer, get } from 'node:http';
    import { connect } from 'node:net';
    const url = 'http://localhost:' + ${port};
    const tell = (how) => (result) => console.log('self-test', how, String(result).slice(0, 12));
    createServer((_req, res) => res.end('well')).listen(${port}, async () => {
      connect(${port}).once('data', tell('socket')).write('GET / HTTP/1.1\\r\\nHost: a\\r\\n\\r\\n');
      tell('fetch')(await (await fetch(url)).text());
      get(url, (res) => res.on('data', tell('later')));
    });
    get(url, (res) => res.on('data', tell('get')));`,
  );
  const { events } = await startCluster({ app, folder, nodes: 1 });
  await expect
    .poll(() => events.flatMap(({ msg }) => /^self-test (.*)/.exec(String(msg))?.[1] ?? []).sort())
    .toEqual(['fetch well', 'get well', 'later well', 'socket HTTP/1.1 200']);
});
