import { appAt } from '../app.ts';
import { acceptTerms, outside, startAuthority } from '../authority.ts';
import type { TestHost } from '../host.ts';

/* Two sites as Limpet 4.0.0 installs them. test/fixtures/stored-841274b9/sites is a copy of the files that these steps leave. */

const booksFlags = [
  '--git --writable uploads',
  "--migrate 'cat schema >>uploads/migrated'",
  "--job 'worker: echo started >>uploads/worker; exec sleep 1d'",
  "--job 'report: 0 0 29 2 * echo ran >>uploads/report; exit 3'",
  "--job 'export: echo started >>uploads/export; exec sleep 1d'",
].join(' ');

/** A reboot removes the address. */
export const addAddress = (host: TestHost): Promise<string> => host.run(`ip address add ${outside} dev lo`);

/**
 * `books` has moved behind the front, and has taken a push with a migration. Its job `report` has failed, and `export` is drained.
 * `wiki` has two domains and an unnamed job.
 */
export async function installSites(host: TestHost): Promise<void> {
  const [books, wiki] = [appAt(host, '/srv/books', 443), appAt(host, '/srv/wiki', 443)];
  const install = 'npx limpet service install app.mjs --nodes 1 --adopt-sessions on';
  host.write('/etc/hosts', `127.0.0.1 localhost host\n${outside} books.test wiki.test www.wiki.test\n`);
  await addAddress(host);
  await host.run('apt-get install -y certbot git haproxy');
  await startAuthority(host);
  await host.run(acceptTerms);
  await books.create('/srv/4.0.0.tgz');
  await host.run('cp -a /srv/books /srv/wiki');
  await books.run(`${install} --domain books.test ${booksFlags}`);
  await wiki.run(`${install} --domain wiki.test --domain www.wiki.test --job 'exec sleep 1d'`);
  await books.push('echo first >schema');
  await books.run('limpet drain export');
  await host.attempt('limpet restart report --service books');
  await host.until("grep 'exit 3' /var/lib/books/limpet/jobs.json");
}
