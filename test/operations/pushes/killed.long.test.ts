import { expect, test } from 'vitest';
import { startKilledSite } from './killed-site.ts';

test('a push can be killed at each of its changes: a start serves what has served, and the same push finishes the work', async () => {
  const site = await startKilledSite();
  const outcomes = { old: 0, new: 0 };
  let before = 'first';
  for (let change = 1; ; change += 1) {
    const name = `r${change}`;
    await site.commit(name);
    site.save(`saved before ${name}`);
    const { code, output } = await site.push(`KILL_AT=${change}`);
    if (code === 0) break;
    expect(output).toContain('killed at');
    const live = await site.served();
    expect([`${before} ${before}`, `${name} ${name}`], output).toContain(live);
    outcomes[live.startsWith(`${name} `) ? 'new' : 'old'] += 1;
    await site.restart();
    expect([await site.served(), site.read('current/db.json')], output).toEqual([live, `saved before ${name}`]);

    site.save(`saved after ${name}`);
    expect(await site.push(), output).toMatchObject({ code: 0 });
    await site.expectFinished(name, before, `saved after ${name}`).catch((cause: unknown) => {
      throw new Error(output, { cause });
    });
    before = name;
  }
  expect(outcomes.old).toBeGreaterThan(20);
  expect(outcomes.new).toBeGreaterThan(20);
}, 3_600_000);
