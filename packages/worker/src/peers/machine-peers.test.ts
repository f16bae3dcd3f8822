import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { heartbeatMs, MachinePeers, silentMs, waitingBytesMax } from './machine-peers.ts';

/** Two workers that know each other. The test asks as `here`. */
async function connectPair() {
  const state = { isStoreDown: false, hasListener: true, asker: '' };
  const [replies, received, reports]: [unknown[], unknown[], string[]] = [[], [], []];
  const report = (text: string): void => void reports.push(text);
  const here: MachinePeers = new MachinePeers({
    async append(bytes) {
      if (state.isStoreDown) throw new Error('not connected');
      there.receive(bytes);
    },
    deliver({ message }) {
      replies.push(message);
      return true;
    },
    report,
  });
  const there: MachinePeers = new MachinePeers({
    append: async (bytes) => here.receive(bytes),
    deliver({ message }, asker) {
      received.push(message);
      state.asker = asker?.split(' ')[0] ?? '';
      return state.hasListener;
    },
    report,
  });
  here.beat();
  await turn();
  const ask = (): Promise<void> => {
    here.send({ topic: 'rooms', message: 'which?', question: 1 }, 'default');
    return turn();
  };
  return { here, there, state, replies, received, reports, ask };
}

describe('a question to a worker of another machine', () => {
  test('gets its reply, and no second one when that worker stops', async () => {
    const { there, state, replies, ask } = await connectPair();
    await ask();
    there.reply(state.asker, { topic: 'rooms', message: 'lobby', question: 1 });
    await there.close();
    expect(replies).toEqual(['lobby']);
  });

  test('gets the default reply if nothing listens there', async () => {
    const { state, replies, ask } = await connectPair();
    state.hasListener = false;
    await ask();
    expect(replies).toEqual(['default']);
  });

  test('gets the default reply when that worker stops', async () => {
    const { here, there, replies, ask } = await connectPair();
    await ask();
    await there.close();
    expect([replies, here.connected]).toEqual([['default'], 0]);
  });

  test('gets the default reply when that worker falls silent, and not its late reply too', async () => {
    const { here, there, state, replies, ask } = await connectPair();
    await ask();
    for (let ms = 0; ms < silentMs; ms += heartbeatMs) here.beat();
    expect(replies).toEqual([]);
    here.beat();
    there.reply(state.asker, { topic: 'rooms', message: 'late', question: 1 });
    await turn();
    expect(replies).toEqual(['default']);
  });

  test('gets the default reply if the queue for the store is full', async () => {
    const { here, replies, reports, ask } = await connectPair();
    for (let part = 0; part < 8; part += 1) here.send({ topic: 'rooms', message: Buffer.alloc(waitingBytesMax / 8) });
    await ask();
    expect([replies, reports]).toEqual([['default'], [expect.stringContaining('too slowly')]]);
  });
});

test('reports a message that the store did not take, and sends only the later ones', async () => {
  const { here, state, received, reports } = await connectPair();
  for (const message of ['lost', 'later']) {
    state.isStoreDown = message === 'lost';
    here.send({ topic: 'rooms', message });
    await turn();
  }
  expect([received, reports]).toEqual([['later'], [expect.stringContaining('not connected')]]);
});
