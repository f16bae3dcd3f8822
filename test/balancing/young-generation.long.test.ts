import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';

const hasFlag = ({ pid }: { readonly pid: number | null }): boolean =>
  readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('--max-semi-space-size=4');

test.skipIf(process.platform !== 'linux').each([
  [undefined, true],
  ['--max_semi_space_size=32', false],
])(
  'with NODE_OPTIONS %s, limits the young generation of balancers: %s, and never that of the app',
  async (flags, isLimited) => {
    const { balancers, nodes } = await (await startCluster({ nodes: 1, env: { NODE_OPTIONS: flags } })).status();
    expect([balancers.map(hasFlag), nodes.map(hasFlag)]).toEqual([[isLimited], [false]]);
  },
);
