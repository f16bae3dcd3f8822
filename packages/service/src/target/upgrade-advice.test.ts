import { describe, expect, test } from 'vitest';
import { adviseUpgrade } from './upgrade-advice.ts';

const old = { limpet: '1.9.0', node: '22.9.0' };
const [newLimpet, newNode] = [
  { ...old, limpet: '1.10.0' },
  { ...old, node: '22.10.0' },
];
const shop = {
  name: 'shop',
  folder: '/srv/shop',
  hasReleases: false,
  limpet: old.limpet,
  hasOtherNode: false,
};

describe('the advice for a cluster that is no service', () => {
  test('is to stop and start it, and names what differs', () => {
    const remedy = '. limpet restart does not change that: stop the cluster, and start it again (docs/upgrades.md)';
    expect(adviseUpgrade({ running: old, command: newNode })).toBe(
      `the cluster runs Node 22.9.0, and this command runs Node 22.10.0${remedy}`,
    );
    expect(adviseUpgrade({ running: newNode, command: newLimpet })).toBe(
      `the cluster runs Limpet 1.9.0 and Node 22.10.0, and this command runs Limpet 1.10.0 and Node 22.9.0${remedy}`,
    );
  });

  test('is absent if the versions are the same, or not known', () => {
    expect(adviseUpgrade({ running: old, command: old })).toBeNull();
    expect(adviseUpgrade({ running: { ...old, node: null }, command: newNode })).toBeNull();
  });
});

describe('the advice for a service', () => {
  test.each([false, true])('is an upgrade if its next start would run the new Limpet, with git: %s', (hasReleases) => {
    const service = { ...shop, hasReleases, limpet: newLimpet.limpet };
    for (const command of [old, newLimpet])
      expect(adviseUpgrade({ running: old, command, service })).toBe(
        'shop still runs Limpet 1.9.0. To change to Limpet 1.10.0, run: limpet upgrade',
      );
  });

  test.each([
    [false, 'Install the new tarball in /srv/shop, and then run: limpet upgrade'],
    [true, 'commit and push that, and then run: limpet upgrade'],
  ])('says how to bring a Limpet that only the command has, with git: %s', (hasReleases, step) => {
    const advice = adviseUpgrade({ running: old, command: newLimpet, service: { ...shop, hasReleases } });
    expect(advice).toContain('shop runs Limpet 1.9.0, and this command is 1.10.0');
    expect(advice).toContain(step);
  });

  test('is an upgrade if its Node was replaced, and an install if the new Node is another file', () => {
    const facts = { running: old, command: newNode };
    expect(adviseUpgrade({ ...facts, service: shop })).toMatch(/Node 22\.10\.0, run: limpet upgrade$/);
    expect(adviseUpgrade({ ...facts, service: { ...shop, hasOtherNode: true } })).toMatch(
      /run in \/srv\/shop: npx limpet service install$/,
    );
  });

  test('is absent if the command is the same, or older than what the service runs', () => {
    const running = { limpet: newLimpet.limpet, node: newNode.node };
    const service = { ...shop, limpet: running.limpet, hasOtherNode: true };
    for (const command of [running, old]) expect(adviseUpgrade({ running, command, service })).toBeNull();
  });
});

test("a service with a copy of the machine's Limpet needs only limpet upgrade", () => {
  const service = { ...shop, hasReleases: true, usesMachineLimpet: true };
  expect(adviseUpgrade({ running: old, command: newLimpet, service })).toBe(
    'shop runs Limpet 1.9.0, and this command is 1.10.0. Run: limpet upgrade',
  );
});
