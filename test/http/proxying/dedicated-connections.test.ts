import { afterEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { responseTo, type UpstreamConnection } from '../rig/recording-upstream.ts';
import { type RawClient, Rig } from '../rig/rig.ts';
import type { ReadRequest } from '../rig/strict-reader.ts';
import { valuesOf } from '../rig/strict-reader.ts';

/** A program that signs people in as IIS does with Windows authentication: whoever has signed in a connection is the user of all that comes on it. */

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const users = new WeakMap<UpstreamConnection, string>();

function signIn(got: ReadRequest, connection: UpstreamConnection): void {
  const [scheme = '', word = ''] = (valuesOf(got.fields, 'authorization')[0] ?? '').split(' ');
  if (scheme !== '' && word === 'hello') users.set(connection, '');
  else if (scheme !== '' && users.has(connection)) users.set(connection, word);
  const user = users.get(connection);
  if (user) {
    connection.send(responseTo(got, user));
    return;
  }
  const challenge = `WWW-Authenticate: ${users.has(connection) ? `${scheme} challenge` : 'Negotiate, NTLM'}`;
  connection.send(responseTo(got, 'nobody', [challenge], '401 Unauthorized'));
}

const start = {
  fast: () => Rig.start({ welcome: { lane: 'fast' } }),
  careful: () => Rig.start({ welcome: { lane: 'careful' } }),
  pool: () => Rig.startPool(),
};

/** One more request on the client's connection; gives what it is answered. */
async function ask(client: RawClient, lines: readonly string[] = [], method = 'GET', body = ''): Promise<string> {
  const count = client.methods.push(method);
  client.send(request('/', lines, method, body));
  return (await client.finals(count))[count - 1]?.body ?? 'closed';
}

test.each(['fast', 'careful', 'pool'] as const)(
  'keeps an authenticated connection for all requests of its client, long bodies and HEAD too, and for nobody else: %s',
  async (way) => {
    rig = await start[way]();
    rig.upstream.script = signIn;
    const [anna, ben] = [rig.client(), rig.client()];
    for (const scheme of ['NTLM', 'Negotiate']) {
      expect(await ask(ben)).toBe('nobody');
      expect(await ask(anna, [`Authorization: ${scheme} hello`])).toBe('nobody');
      expect(await ask(ben)).toBe('nobody');
      expect(await ask(anna, [`Authorization: ${scheme} anna`])).toBe('anna');
      expect(await ask(ben)).toBe('nobody');
    }
    await ask(anna, [], 'HEAD');
    expect(await ask(anna)).toBe('anna');
    expect(await ask(anna, ['Content-Length: 70000'], 'POST', 'x'.repeat(70_000))).toBe('anna');
    const signedIn = rig.upstream.open.filter((connection) => users.get(connection) === 'anna');
    expect(signedIn).toHaveLength(1);
    anna.socket.destroy();
    await expect.poll(() => signedIn[0]?.isClosed).toBe(true);
    expect(await ask(ben)).toBe('nobody');
    // No connection on which somebody was asked to sign in is kept for others.
    await expect.poll(() => rig.upstream.open).toEqual([]);
  },
);
