import { expect, test } from 'vitest';
import type { ControlPeer, ControlServer } from '../base/control-server.ts';
import { SessionFinder } from './session-finder.ts';

test('lists a session once that several workers report, and names a worker that does not reply', async () => {
  const sessionOf = (id: string, bytes: number) => ({ id, bytes, attributes: [], attributeCount: 0 });
  const control = {
    of: () => ['n1', 'n2', 'n3'].map((name) => ({ name })),
    ask: async ({ name }: ControlPeer) => (name === 'n3' ? null : { sessions: [sessionOf('a', 9), sessionOf('b', 5)] }),
  };
  const found = await new SessionFinder(control as unknown as ControlServer).findHeaviest(2, true);
  expect(found).toMatchObject({ sessions: [{ id: 'a' }, { id: 'b' }], silent: ['n3'] });
});
