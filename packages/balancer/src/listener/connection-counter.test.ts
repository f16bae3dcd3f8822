import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ConnectionCounter, connectionLimitKey } from './limit-connections.ts';

const limits = { connections: 4, addressConnections: 2 };
const nobody = () => false;

test('admits connections up to the limits of an address and of the process, and refuses one more', () => {
  const connections = new ConnectionCounter();
  const admit = (address: string, isShared = nobody) => connections.admit(address, limits, isShared).kind;
  expect([admit('1.1.1.1'), admit('1.1.1.1'), admit('1.1.1.1')]).toEqual(['admitted', 'admitted', 'address-busy']);
  expect([admit('2.2.2.2'), admit('3.3.3.3'), admit('4.4.4.4')]).toEqual(['admitted', 'admitted', 'full']);
  connections.leave('1.1.1.1');
  expect([admit('1.1.1.1'), connections.total]).toEqual(['admitted', 4]);
});

test('applies only the total limit to a shared address, and leaks no count', () => {
  const connections = new ConnectionCounter();
  const admissions = Array.from({ length: 5 }, () => connections.admit('1.1.1.1', limits, () => true));
  expect(admissions.map(({ kind }) => kind)).toEqual([...Array(4).fill('admitted'), 'full']);
  for (const admission of admissions) if (admission.kind === 'admitted') connections.leave(admission.key);
  expect(connections.total).toBe(0);
  expect(connections.admit('1.1.1.1', limits, nobody)).toEqual({ kind: 'admitted', key: '1.1.1.1' });
});

test.each([
  ['10.1.2.3', '10.1.2.3'],
  ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2::/64'],
  ['2001:0db8:0001:0002::6', '2001:db8:1:2::/64'],
  ['2001:db8::6', '2001:db8:0:0::/64'],
  ['2001:db8:1::', '2001:db8:1:0::/64'],
  ['fe80::1%eth0', 'fe80:0:0:0::/64'],
  ['::1', '0:0:0:0::/64'],
  ['64:ff9b::1.2.3.4', '64:ff9b:0:0::/64'],
])('counts %s as %s', (address, key) => {
  expect(connectionLimitKey(address)).toBe(key);
});

test('counts all spellings of addresses in one IPv6 network together', async () => {
  const group = fc.integer({ min: 0, max: 0xffff }).map((one) => one.toString(16));
  await fc.assert(
    fc.property(
      fc.array(group, { minLength: 4, maxLength: 4 }),
      fc.array(group, { minLength: 4, maxLength: 4 }),
      (listener, back) => {
        const whole = connectionLimitKey([...listener, ...back].join(':'));
        expect(whole).toBe(`${listener.map((one) => Number.parseInt(one, 16).toString(16)).join(':')}::/64`);
        expect(connectionLimitKey(`${listener.join(':')}::${back.at(-1)}`)).toBe(whole);
      },
    ),
  );
});
