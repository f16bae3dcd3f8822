import { existsSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';
import { startCluster } from '../../support/cluster.ts';
import { makeSite, write } from './push-site.ts';

export const sessionLayers = {
  express: `(await import('express-session')).default({ secret: 'a', resave: false, saveUninitialized: true })`,
  ownIds: `(await import('express-session')).default({ secret: 'a', resave: false, saveUninitialized: true, genid: () => crypto.randomUUID() })`,
  limpet: `(await import('${join(repositoryRoot, 'packages/limpet/bundle/index.js')}')).session()`,
};

/** A site without visitors, whose app notes each request and gives it a session. */
export async function startQuietSite(nodes: number, sessions: string, ...flags: string[]) {
  const made = await makeSite();
  const { at, attempt, work } = made;
  symlinkSync(join(repositoryRoot, 'node_modules'), at('node_modules'));
  /** `respond` is the end of the app's handler. */
  const pushApp = (name: string, respond: string, push = 'OVER=1s git push') => {
    write(
      join(work, 'app.mjs'),
      `import { appendFileSync } from 'node:fs';
      import express from 'express';
      express().use(${sessions}).use((req, res) => {
        appendFileSync('../../requests', \`${name} \${req.method} \${req.url} \${req.headers.host}\\n\`);
        req.session.visits = 1;
        ${respond};
      }).listen(process.env.PORT);`,
    );
    return attempt(`git commit -q --allow-empty -am ${name} && ${push} production main`);
  };
  await pushApp('one', 'res.send("one")');
  const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', at('current'), ...command];
  const cluster = await startCluster({ app: at('current/app.mjs'), nodes, folder: made.site, flags, through });
  /** The requests since the last call. */
  const takeRequests = (): readonly string[] => {
    const text = existsSync(at('requests')) ? readFileSync(at('requests'), 'utf8') : '';
    rmSync(at('requests'), { force: true });
    return text.split('\n').slice(0, -1);
  };
  const countSessions = async (): Promise<number> =>
    JSON.parse((await made.limpet('sessions', '--top', '--json')).stdout).sessions.length;
  return { ...made, cluster, pushApp, takeRequests, countSessions };
}
