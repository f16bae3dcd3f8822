import { expect, test } from 'vitest';
import { findNodeOptions, hasPrivateTmp } from './unit-checks.ts';

function read(file: string): string {
  if (file === '/etc/open') return 'A=1\nNODE_OPTIONS="--from-file --two"\n';
  throw Object.assign(new Error(file), { code: file === '/etc/closed' ? 'EACCES' : 'ENOENT' });
}

const files = (file: string): string => `Environment=NODE_OPTIONS=--own\nEnvironmentFiles=${file} (ignore_errors=yes)`;

test.each([
  ['a unit from which the owner has removed them', 'Environment=NODE_ENV=production', ''],
  ['a plain word', 'Environment=A=1 NODE_OPTIONS=--own B=2', '--own'],
  ['a quoted word', 'Environment="A=x NODE_OPTIONS=--no" "NODE_OPTIONS=--one -r \\"a b\\""', '--one -r "a b"'],
  ['a file, which comes first', files('/etc/open'), '--from-file --two'],
  ['a missing file', files('/etc/missing'), '--own'],
  ['a file that only root may read', files('/etc/closed'), '--running'],
])('finds the next NODE_OPTIONS of %s', (_, shown, options) => {
  expect(findNodeOptions(shown, '--running', read)).toBe(options);
});

test('tells a private /tmp from a mount of the machine', () => {
  const root = '22 1 8:1 / / rw - ext4 /dev/sda1 rw\n';
  expect(hasPrivateTmp(`${root}90 22 0:27 /systemd-private-1f-shop.service-Ab/tmp /tmp rw - tmpfs tmpfs rw\n`)).toBe(
    true,
  );
  expect(hasPrivateTmp(`${root}30 22 0:27 / /tmp rw - tmpfs tmpfs rw\n`)).toBe(false);
});
