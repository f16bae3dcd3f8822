import { afterEach, describe, expect, test } from 'vitest';
import { get, raw } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

const stickiness = [{ kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' }] as const;
const valuesOf = (head: string, name: RegExp): readonly string[] =>
  head.split('\r\n').flatMap((line) => (name.test(line) ? [line.slice(line.indexOf(':') + 2)] : []));

async function headFor(fields: Record<string, string>): Promise<string> {
  const upstream = await rig.run('n1', (_, response) => response.writeHead(200, fields).end());
  const [port] = await rig.serve([poolOf([upstream], { stickiness })]);
  return (await raw(port, get('/'))).head;
}

describe('the affinity cookie', () => {
  const forCaches: Record<string, string>[] = [
    { 'Cache-Control': 'max-age=600' },
    { Expires: 'Fri, 01 Jan 2100 00:00:00 GMT' },
    { 'Cache-Control': 'no-cache', 'CDN-Cache-Control': 'max-age=600' },
    { 'Cache-Control': 'private', 'Some-CDN-Cache-Control': 's-maxage=600' },
    { 'Surrogate-Control': 'max-age=600' },
    { 'Edge-Control': 'cache-maxage=10m' },
    { 'X-Accel-Expires': '600' },
  ];

  test.each(forCaches)('is left out of a response with %j, which stays as it is', async (fields) => {
    const head = await headFor(fields);
    expect(head).not.toContain('Set-Cookie');
    for (const [name, value] of Object.entries(fields)) expect(head).toContain(`${name}: ${value}\r\n`);
  });

  test.each<Record<string, string>>([
    {},
    { 'Last-Modified': 'Mon, 05 Jan 2026 10:00:00 GMT' },
    { 'Cache-Control': 'no-cache', ETag: '"1"' },
    { Expires: 'Thu, 19 Nov 1981 08:52:00 GMT' },
    ...forCaches.map((fields) => ({ ...fields, 'Set-Cookie': 'session=1' })),
  ])('makes a response with %j private', async (fields) => {
    const head = await headFor(fields);
    expect(head).toContain('Set-Cookie: limpet=');
    expect(valuesOf(head, /^(?:[\w-]*-control|x-accel-expires):/i)).toEqual([expect.stringMatching(/^private/)]);
  });

  test('leaves the includes of a page to the CDN', async () => {
    const head = await headFor({ 'Surrogate-Control': 'content="ESI/1.0"' });
    expect(valuesOf(head, /^surrogate-control/i)).toEqual(['no-store, content="ESI/1.0"']);
  });
});

describe('a file from a pool with two versions', () => {
  const forYear = 'public, max-age=31536000, immutable';
  const none = { shares: {}, header: null, cookie: null };

  test.each([
    ['stays cacheable while the second gets no users', none, [], forYear],
    ['stays cacheable once the second gets all', { ...none, shares: { v2: 100 } }, [], forYear],
    ['is stored nowhere if its version was drawn', { ...none, shares: { v2: 50 } }, [], 'private, no-cache'],
    ['is stored nowhere if a header chose its version', { ...none, header: 'x-v' }, ['X-V: v2'], 'private, no-cache'],
  ])('%s', async (_, versions, lines, control) => {
    const run = (name: string) => rig.run(name, (_, response) => response.setHeader('Cache-Control', forYear).end());
    const upstreams = [(await run('n1')).plan, { ...(await run('n2')).plan, version: 'v2' }];
    const [port] = await rig.serve([poolOf([], { upstreams, stickiness, versions })]);
    expect(valuesOf((await raw(port, get('/app.js', lines))).head, /^cache-control/i)).toEqual([control]);
  });
});
