import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { inTurns, Notebook } from './notebook.ts';

const stoppedWallClock = fileURLToPath(new URL('../../fixtures/clocks/stopped-wall-clock.cjs', import.meta.url));
const flawless = { lost: [], statuses: [200] };

describe('a deploy of a single node', () => {
  test('ends the old process before the new one starts, and says how long requests have waited', async () => {
    const site = await Notebook.start();
    const end = await site.use();
    const events = (await fetch(`${site.cluster.url}/events`)).text().catch(() => '');
    const { code, stdout } = await site.run('deploy');
    await events;
    expect([code, await end(), site.journal]).toEqual([0, flawless, inTurns('v1', 'v2')]);
    expect(stdout).toMatch(/^note: requests have waited up to [\d.]+ m?s, .* --over 0s /m);
    expect(stdout).toMatch(/^v2 serves all users; the nodes have new names: n2 /m);
    expect(stdout).toMatch(/^note: v2 has run in a trial until it listened, after Limpet had compiled 1 file /m);
    expect(site.cluster.output()).not.toMatch(/broke off|"event":"(?:warning|died)"/);
  });

  test('keeps the old version if the new one does not start, and returns to it at limpet rollback', async () => {
    const site = await Notebook.start([], { NODE_OPTIONS: `--require ${stoppedWallClock}` });
    const end = await site.use();
    site.mark('v2.throws');
    const tried = await site.run('deploy');
    expect(tried).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/in a trial: Error: no such table.* --no-trial/),
    });
    expect(site.journal).toEqual(inTurns('v1'));

    const started = await site.run('deploy', '--no-trial');
    expect(started).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/n2 does not start: Error: no such table/),
    });
    const before = [...inTurns('v1', 'v2'), 'v1 starts'];
    expect(site.journal).toEqual(before);

    site.cluster.supervisor.kill('SIGURG');
    const deploy = site.run('deploy', 'b/app.cjs', '--name', 'next');
    await site.untilStage('watch');
    const rollback = await site.run('rollback');
    expect(rollback.stdout).toMatch(/^note: requests have waited .*\nv1 serves all users again/m);
    expect(started.stdout + rollback.stdout + (await deploy).stdout).not.toContain('--over 0s');
    expect(await deploy).toMatchObject({ code: 1, stderr: expect.stringContaining('as requested') });
    expect([await end(), site.journal.slice(before.length - 1)]).toEqual([flawless, inTurns('v1', 'next', 'v1')]);
  });
});
