import { afterEach, describe, expect, test } from 'vitest';
import { type Backend, endBackends } from '../../support/backends/backend.ts';
import { hasJetty, hasTomcat, startJetties, startTomcats } from '../../support/backends/java.ts';
import { kept, lost, startInFront, throughADeath, withCookies, withoutCookies } from '../../support/backends/users.ts';

const names = ['n1', 'n2'];

afterEach(endBackends);

/** What two users see of them through Limpet, one with cookies and one without, when the node that serves both is killed and comes back. */
async function seen(
  starting: Promise<readonly Backend[]>,
  flags: readonly string[],
): Promise<readonly (readonly string[])[]> {
  const backends = await starting;
  const cluster = await startInFront(backends, flags);
  return throughADeath(backends.slice(0, 1), [() => withCookies(cluster.url), () => withoutCookies(cluster.url)]);
}

describe.skipIf(!hasTomcat)('tomcat', () => {
  test('keeps users at one node by jvmRoute in cookie or URL, and gives them a new session after its death', async () => {
    expect(await seen(startTomcats(names), ['--preset', 'tomcat'])).toEqual([lost, lost]);
  });

  test('keeps users at one node by jvmRoute, and with its own replication keeps their sessions after its death', async () => {
    expect(await seen(startTomcats(names, { isReplicated: true }), ['--preset', 'tomcat'])).toEqual([kept, kept]);
  });
});

describe.skipIf(!hasJetty)('jetty', () => {
  test('keeps users at one node by workerName in cookie or URL, and gives them a new session after its death', async () => {
    expect(await seen(startJetties(names), ['--preset', 'jetty'])).toEqual([lost, lost]);
  });
});
