import { acceptTerms, outside, startAuthority } from '../authority.ts';
import type { TestHost } from '../host.ts';
import { addAddress } from './stored-sites.ts';

/* Two sites as a global Limpet 5.0.0 installs them. test/fixtures/stored-1bd42a9a/sites is a copy of the files that these steps leave. */

const guideFlags = [
  "--static dist --spa --immutable /assets --git --build 'cp -r pages dist'",
  "--domain guide.test --redirect-from www.guide.test --response-header 'X-Frame-Options: DENY'",
].join(' ');

export const notesApp = (word: string): string =>
  `require('node:http').createServer((_, res) => res.end('${word} ' + process.env.SECRET)).listen(process.env.PORT);\n`;

/** Commits what `change` does to a clone, and pushes it as the service's user, as sshd would. */
export const push = (host: TestHost, name: string, subject: string, change: string): Promise<string> =>
  host.run(
    [
      `cd /srv/${name}-work\n${change}\nchown -R ${name}: .`,
      `runuser -u ${name} -- sh -c 'git init -qb main && git add -A && git -c user.name=a -c user.email=a@localhost commit -qm "${subject}"'`,
      `runuser -u ${name} -- env OVER=0s git push /var/lib/${name}/repo.git main 2>&1`,
    ].join('\n'),
  );

/**
 * `guide` is a static site with a build, and has taken two pushes. The configuration file of `notes` names its app and its jobs.
 * Its push has brought another app file, and has removed the drained job `export`.
 */
export async function installBuilds(host: TestHost): Promise<void> {
  const config = (app: string, ...jobs: string[]): string =>
    `app: ${app}\njob: ${JSON.stringify(jobs.map((job) => `${job}: exec sleep 1d`))}\n`;
  host.write('/etc/hosts', `127.0.0.1 localhost host\n${outside} guide.test www.guide.test\n`);
  for (const folder of ['pages', 'dist']) {
    host.write(`/srv/guide/${folder}/index.html`, 'one');
    host.write(`/srv/guide/${folder}/assets/site.css`, 'body {}');
  }
  host.write('/srv/guide/.gitignore', 'dist\n');
  host.write('/srv/notes/first.js', notesApp('first'));
  host.write('/srv/notes/limpet.config.yaml', config('first.js', 'worker', 'export'));
  host.write('/srv/notes/.env', 'SECRET=private\n');
  host.write('/srv/notes/.gitignore', '.env\n');
  await addAddress(host);
  await host.run(`cp -r /srv/guide /srv/guide-work\ncp -r /srv/notes /srv/notes-work
    npm install -g /srv/5.0.0.tgz\napt-get install -y certbot git`);
  await startAuthority(host);
  await host.run(acceptTerms);
  await host.run(`cd /srv/guide\nlimpet service install ${guideFlags}`);
  await host.run('cd /srv/notes\nlimpet service install --git --port 8100 --env-file .env\nlimpet drain export');
  for (const page of ['two', 'three']) await push(host, 'guide', `Say ${page}`, `printf ${page} >pages/index.html`);
  host.write('/srv/notes-work/second.js', notesApp('second'));
  host.write('/srv/notes-work/limpet.config.yaml', config('second.js', 'worker'));
  await push(host, 'notes', 'Rename the app', 'rm first.js');
}
