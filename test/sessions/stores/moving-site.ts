import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';

const app = `
  const session = require('express-session'), app = require('express')(), url = process.env.CONNECT_REDIS;
  const client = url && require('redis').createClient({ url }).on('error', () => {});
  client?.connect();
  // connect-redis exports itself only to import, so this names its file.
  const manifest = require('node:module').findPackageJSON('connect-redis', __filename);
  const { RedisStore } = require(manifest.replace('package.json', 'dist/connect-redis.js'));
  const store = client && new RedisStore({ client });
  app.use('/own', require('limpet').session());
  app.use(session({ store, secret: 'a secret', resave: false, saveUninitialized: false, cookie: { maxAge: 3600000 } }));
  app.get(/in$/, (req, res) => res.send((req.session.user = req.query.user)));
  app.get(/me$/, (req, res) => res.send(req.session?.user ?? 'nobody'));
  app.get(/out$/, (req, res) => req.session.destroy(() => res.end()));
  app.get('/ban', (req, res) => req.sessionStore.destroy(req.query.sid, () => res.end()));
  app.get('/clear', (req, res) => req.sessionStore.clear(() => res.end()));
  app.listen(process.env.PORT);`;

/** One run directory, whose cluster is started again and again. Users keep their first cookie, as a thief would. */
export class Site {
  readonly folder = temporaryFolder();
  readonly cookies = new Map<string, string>();
  #cluster: SpawnedCluster | null = null;

  constructor() {
    symlinkSync(join(repositoryRoot, 'node_modules'), join(this.folder, 'node_modules'));
    writeFileSync(join(this.folder, 'app.cjs'), app);
  }

  async start(store?: string, env = {}): Promise<SpawnedCluster> {
    await this.#cluster?.stop();
    this.#cluster = null;
    this.#cluster = await startCluster({
      folder: this.folder,
      app: 'app.cjs',
      nodes: 1,
      env,
      flags: store ? ['--store', store] : [],
    });
    return this.#cluster;
  }

  /** A user whose name begins with `own` has a session of `session()`. */
  async ask(user: string, route: string): Promise<string> {
    const url = `${this.#cluster?.url}${user.startsWith('own') ? '/own' : ''}/${route}`;
    const { body, headers } = await fetchOnce(url, { headers: { cookie: this.cookies.get(user) ?? '' } });
    const cookie = headers['set-cookie']?.find((line) => /^(connect\.sid|JSESSIONID)=/.test(line))?.split(';')[0];
    if (cookie !== undefined && !this.cookies.has(user)) this.cookies.set(user, cookie);
    return body;
  }

  async signIn(...users: string[]): Promise<void> {
    for (const user of users) await this.ask(user, `in?user=${user}`);
  }

  async signedIn(): Promise<string[]> {
    const names = await Promise.all([...this.cookies.keys()].map((user) => this.ask(user, 'me')));
    return names.filter((name) => name !== 'nobody');
  }
}
