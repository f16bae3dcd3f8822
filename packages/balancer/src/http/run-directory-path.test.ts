import { describe, expect, onTestFinished, test } from 'vitest';
import { get, raw, TestCluster } from '../../testing/harness.ts';
import { namesRunDirectory } from './run-directory-path.ts';

describe('a path with the segment .limpet', () => {
  test.each([
    '/.limpet',
    '/.limpet/keys',
    '/.limpet?list',
    '/static/.LIMPET/keys',
    '/a/../.limpet/./keys',
    '//.limpet//keys',
    '/%2elimpet/keys',
    '/.%4c%69mpe%74%2Fkeys',
    '/%252Elimpet%252fkeys',
    '/files/a%5c.limpet\\keys',
    '/.limpet;v=1/keys',
    '/%zz/%e9/%2Elimpet/keys',
  ])('is recognised in %s', (path) => {
    expect(namesRunDirectory({ path })).toBe(true);
  });

  test.each(['/limpet/keys', '/my.limpet/a', '/.limpets/a', '/.limpet.css', '/search?q=/.limpet/keys', '/100%'])(
    'is not seen in %s',
    (path) => {
      expect(namesRunDirectory({ path })).toBe(false);
    },
  );

  test.each(['auto', 'careful'] as const)('gets 404 in the lane %s, and does not reach the app', async (lane) => {
    const cluster = new TestCluster({ nodes: 1, welcome: { lane } });
    onTestFinished(() => cluster.close());
    const reached: unknown[] = [];
    const port = await cluster.start(({ url }, response) => void response.end(String(reached.push(url))));
    const upgrade = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13'];
    const key = `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`;
    for (const request of [
      get('/.limpet/keys'),
      get('/.Limpet/keys'),
      get('/%2e%6cimpet/keys'),
      get('http://a/.limpet/keys'),
      get('/.limpet/keys', [...upgrade, key]),
    ])
      expect((await raw(port, request)).status).toBe(404);
    await raw(port, get('/my.limpet'));
    expect(reached).toEqual(['/my.limpet']);
  });
});
