import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type BackendResponse, fixture } from '../../support/backends/backend.ts';
import { hasTomcat, smallJvm, tomcat, writeTomcatBase } from '../../support/backends/java.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** The counts that one user sees: twice at first, after a kill of that user's node, and after a restart. Then the cluster stops. */
async function countsThroughItsLife(cluster: SpawnedCluster): Promise<readonly number[]> {
  const client = new Client(cluster.url);
  const visit = async (): Promise<BackendResponse> => {
    const response = await client.get('/');
    expect(response.status).toBe(200);
    return response.json<BackendResponse>();
  };
  const [first, second] = [await visit(), await visit()];
  expect(second.node).toBe(first.node);
  await operate(cluster, 'kill', first.node);
  const afterKill = await visit();
  await cluster.settled();
  await operate(cluster, 'restart');
  const afterRestart = await visit();
  client.close();
  await operate(cluster, 'stop');
  await waitUntil(() => cluster.pids().length === 0, { what: 'the end of the supervisor' });
  expect(cluster.events.filter(({ event }) => event === 'warning')).toEqual([]);
  return [first, second, afterKill, afterRestart].map(({ visits }) => visits);
}

test("gunicorn with Django keeps a session in its database through a kill and a restart, by the manual's command", async () => {
  const folder = temporaryFolder();
  const env = {
    ...{ SITE_DATABASE: join(folder, 'site.sqlite3'), SITE_SESSIONS: 'db', SITE_COOKIE: 'sessionid' },
    ...{ DJANGO_SETTINGS_MODULE: 'django_site', PYTHONPATH: fixture(''), PYTHONDONTWRITEBYTECODE: '1' },
  };
  const variables = Object.entries(env).map((pair) => pair.join('='));
  expect((await runCommand('env', [...variables, 'django-admin', 'migrate'])).code).toBe(0);
  mkdirSync(join(folder, 'shop'));
  writeFileSync(
    join(folder, 'shop/wsgi.py'),
    `import os
from django.core.wsgi import get_wsgi_application
os.environ["SITE_NODE"] = os.environ["LIMPET_NODE"]
application = get_wsgi_application()
`,
  );
  const app = 'gunicorn -b 127.0.0.1:$PORT shop.wsgi';
  const cluster = await startCluster({ app, folder, env, nodes: 4, flags: ['--as-is', '--preset', 'django'] });
  expect(await countsThroughItsLife(cluster)).toEqual([1, 2, 3, 4]);
});

test.skipIf(!hasTomcat)(
  "Debian's Tomcat keeps a user at one node, and serves on after a kill and a restart",
  async () => {
    const folder = temporaryFolder();
    const property = (name: string): string => `\${${name}}`;
    for (const node of ['n1', 'n2']) writeTomcatBase(join(folder, node), property('node'), property('port'));
    const options = `${smallJvm.join(' ')} -Dport=$PORT -Dnode=$LIMPET_NODE`;
    const app = `CATALINA_BASE=$PWD/$LIMPET_NODE CATALINA_OPTS="${options}" ${tomcat}/bin/catalina.sh run`;
    const cluster = await startCluster({ app, folder, nodes: 2, flags: ['--as-is', '--preset', 'tomcat'] });
    expect(await countsThroughItsLife(cluster)).toEqual([1, 2, 1, 1]);
  },
);
