import { release } from '@limpet/core';
import { expect, test } from 'vitest';
import { replacesCopy } from './global-install.ts';

const [older, same, newer] = ['0.10.0', release.version, '100.0.0'];

test.each(['/usr/lib/node_modules/limpet', '/opt/nvm/versions/node/v26.0.0/lib/node_modules/limpet'])(
  'the global install in %s replaces a copy of any version',
  (folder) => {
    expect([older, same, newer].map((version) => replacesCopy(version, folder))).toEqual([true, true, true]);
  },
);

test.each(['/srv/shop/node_modules/limpet', '/usr/local/lib/limpet/blog/limpet-4.0.0-a1B2c3'])(
  'the Limpet in %s replaces only an older copy, or a damaged one',
  (folder) => {
    expect([older, same, newer, null].map((version) => replacesCopy(version, folder))).toEqual([
      true,
      false,
      false,
      true,
    ]);
  },
);
