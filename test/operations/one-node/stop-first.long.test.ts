import { describe, expect, test } from 'vitest';
import { killAll } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { inTurns, Notebook } from './notebook.ts';

const flawless = { lost: [], statuses: [200] };
/** Gives the app as long to end as a test may hold it. */
const patient = ['--kill-timeout', '60s'];

describe('a deploy of a single node whose version fails', () => {
  test.each(['buddy', 'memory'])('ends that version before the old one starts, with the store %s', async (store) => {
    const site = await Notebook.start(['--store', store]);
    const end = await site.use();
    site.mark('v2.fails');
    const { code, stderr } = await site.run('deploy');
    expect(stderr).toMatch(
      /v2 was rolled back: \d+ of its last .*\. Each new worker of v1 starts from .*a\/app\.cjs, as v2 did/,
    );
    expect([code, await end(), site.journal]).toEqual([
      1,
      { lost: [], statuses: [200, 500] },
      inTurns('v1', 'v2', 'v1'),
    ]);
  });

  test('says so if the old version does not start either, goes on trying it, and takes the next deploy', async () => {
    const site = await Notebook.start();
    for (const version of ['v1', 'v2']) site.mark(`${version}.throws`);
    const { code, stderr } = await site.run('deploy', 'b/app.cjs');
    expect([code, stderr]).toEqual([1, expect.stringMatching(/v1 cannot take the users: n1 does not start/)]);
    expect((await site.cluster.status()).nodes).toMatchObject([{ id: 'n1', givenUp: false }]);
    expect((await site.run('deploy', 'b/app.cjs', '--name', 'mended')).code).toBe(0);
    expect((await fetch(`${site.cluster.url}/notes`)).status).toBe(200);
  });
});

describe('a deploy of a single node whose supervisor is killed', () => {
  test('goes on under the next supervisor while the old process saves', async () => {
    const site = await Notebook.start(patient);
    const end = await site.use();
    site.mark('v1.lingers');
    const deploy = site.run('deploy', 'b/app.cjs');
    await site.until('v1 is told to end');
    const adopted = site.replaceSupervisor(() => deploy);
    await deploy;
    await waitUntil(async () => /"stage"/.test((await site.run('status', '--json')).stdout));
    site.unmark('v1.lingers');
    await adopted;
    await waitUntil(async () => (await site.cluster.status()).rollout === null);
    expect([await end(), site.journal]).toEqual([flawless, inTurns('v1', 'v2')]);
  });
});

describe('a command during a deploy of a single node', () => {
  test('rolls it back while the new process starts', async () => {
    const site = await Notebook.start();
    const end = await site.use();
    site.mark('v2.dawdles');
    const deploy = site.run('deploy', 'b/app.cjs');
    await site.until('v2 starts');
    expect(await site.run('deploy')).toMatchObject({ code: 1, stderr: expect.stringContaining('is in progress') });
    expect([(await site.run('rollback')).code, (await deploy).code]).toEqual([0, 1]);
    expect([await end(), site.journal]).toEqual([flawless, inTurns('v1', 'v2', 'v1')]);
  });
});

describe('a deploy of a single node whose worker is blocked', () => {
  test('waits for the block, so that the app saves its data', async () => {
    const site = await Notebook.start();
    const end = await site.use();
    const blocking = fetch(`${site.cluster.url}/block?ms=12000`);
    await site.until('v1 blocks');
    expect([(await site.run('deploy', 'b/app.cjs')).code, (await blocking).status]).toEqual([0, 200]);
    expect(await end()).toEqual(flawless);
  });
});

describe('a cluster of a single node that is killed during a deploy', () => {
  test('starts with the old version if the new one has never served', async () => {
    const site = await Notebook.start(['--keep-deploy', '--ready-timeout', '10m']);
    site.mark('v2.dawdles');
    const deploy = site.run('deploy', 'b/app.cjs');
    await site.until('v2 starts');
    await site.replaceSupervisor(async () => {
      killAll(site.cluster.pids());
      site.unmark('in-use');
      await deploy;
    });
    expect((await site.cluster.status()).versions.map(({ name }) => name)).toEqual(['v1']);
  });
});
