import { afterEach, describe, expect, test, vi } from 'vitest';
import { get, raw, type TestCluster, until } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

const recordingLog = () => ({ debug: vi.fn(), warn: vi.fn(), error: vi.fn() });
const reportsOf = ({ told }: TestCluster) =>
  told.flatMap((message) => (message.kind === 'upstream-reports' ? message.reports : []));

describe.each(['fast', 'careful'] as const)('pool, %s lane', (lane) => {
  test('a timeout: a GET goes elsewhere if its user is new or the upstream hangs; a POST never does', async () => {
    const [hung, spare] = [await rig.run('hung', () => {}), await rig.run('spare')];
    const upstreams = [hung.plan, { ...spare.plan, isBackup: true }];
    const stickiness = [{ kind: 'route', cookie: 'id', parameter: null, separator: '.' }] as const;
    const pools = ['new', 'old'].map((name) =>
      poolOf([], { name, paths: [`/${name}`], upstreams, stickiness, timeoutMs: 1_000 }),
    );
    const log = recordingLog();
    const [port, cluster] = await rig.serve(pools, { log, welcome: { lane } });
    const requests = [
      get('/new'),
      get('/new', ['Content-Length: 0'], 'POST'),
      ...[1, 2, 3].map((user) => get('/old', [`Cookie: id=${user}.hung`])),
    ];
    const [fresh, post, ...pinned] = await Promise.all(requests.map(async (text) => (await raw(port, text)).status));
    expect([fresh, post, pinned.sort()]).toEqual([200, 504, [200, 504, 504]]);
    expect(spare.received.map(({ method }) => method)).toEqual(['GET', 'GET']);
    const why = 'no response within 1 s (--upstream-timeout)';
    expect(log.warn).toHaveBeenCalledWith(expect.objectContaining({ upstream: 'old/hung', why }), expect.anything());
    await until(() => reportsOf(cluster).reduce((sum, { late }) => sum + late, 0) === 5);
    expect(reportsOf(cluster)).toContainEqual(expect.objectContaining({ name: 'hung', failure: why }));
  });

  test.each([
    ['HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\na', /^invalid response: .*Content-Length/],
    ['', /^connection closed before the response$/],
  ])('the response %j: the reason is reported, and the page claims no death', async (bytes, reason) => {
    const n1 = await rig.run('n1', ({ socket }) => void socket.end(bytes));
    const [port, cluster] = await rig.serve([poolOf([n1])], { welcome: { lane } });
    expect(await raw(port, get('/'))).toMatchObject({ status: 502, body: expect.not.stringContaining('died') });
    await until(() => reportsOf(cluster).some(({ broken }) => broken > 0));
    expect(reportsOf(cluster).find(({ broken }) => broken > 0)?.failure).toMatch(reason);
  });

  test('the same Content-Length twice: forwarded, with one warning', async () => {
    const bytes = 'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 1\r\nConnection: close\r\n\r\na';
    const n1 = await rig.run('n1', ({ socket }) => void socket.end(bytes));
    const log = recordingLog();
    const [port] = await rig.serve([poolOf([n1])], { log, welcome: { lane } });
    for (const path of ['/a', '/b'])
      expect(await raw(port, get(path))).toMatchObject({ body: 'a', head: expect.not.stringContaining('limpet') });
    expect(log.warn.mock.calls).toEqual([[{ upstream: 'n1' }, expect.stringContaining('Content-Length twice')]]);
  });
});
