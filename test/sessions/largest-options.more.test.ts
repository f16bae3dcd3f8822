import { once } from 'node:events';
import { flagOf, optionNames, options } from '@limpet/config';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { spanOf } from '../support/wait-until.ts';

/** These count processes, name a port, or need a pool of upstreams or a socket of systemd. */
const isLeftOut = (name: string): boolean =>
  /^(nodes|balancers|port|slowStart|upstreamTimeout|bufferChunked|sleepAfter)$|Port$/.test(name);

const flags = optionNames.flatMap((name) => {
  const largest = /a (?:time|size|whole number) from \w+ to (\w+)/.exec(options[name].reader.allowed)?.[1];
  return largest === undefined || isLeftOut(name) ? [] : [`${flagOf(name)}=${largest}`];
});

test.each(['fast', 'careful'])(
  'a cluster serves with the largest value of every option, in the %s lane',
  async (lane) => {
    expect(flags).toContainEqual(expect.stringMatching(/^--orphan-timeout=/));
    const cluster = await startCluster({ nodes: 2, flags, env: { LIMPET_LANE: lane } });
    const user = new Client(cluster.url);
    const expectService = async (): Promise<void> => {
      expect(await user.get('/slow?ms=100')).toMatchObject({ status: 200, body: expect.stringContaining('mia') });
      const socket = new WebSocket(`${cluster.url.replace('http', 'ws')}/echo`);
      await once(socket, 'open');
      socket.terminate();
    };
    await user.post('/login', 'mia');
    await expectService();
    await operate(cluster, 'restart');
    await expectService();
    expect(cluster.output()).not.toContain('TimeoutOverflowWarning');
    cluster.supervisor.kill('SIGKILL');
    await spanOf(500);
    await expectService();
    user.close();
  },
);
