import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandBlocks } from '../../support/docs/page-commands.ts';
import { blocksOf } from '../package/manual-code.ts';
import { acceptTerms, startAuthority } from './authority.ts';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/*
 * The tutorial "Your first server", word by word. One host is both the server and, as the user ann, the reader's computer. It has no network,
 * so the domain is a local one, Pebble stands in for Let's Encrypt, and an archive of this machine's Node for the download.
 * This is CI's only test under systemd, so it also adds a second site and reboots. The host has only the files of `writeBasicFiles`.
 */

const host = new TestHost();
const archive = '/srv/node.tar.gz';
const [app = ''] = blocksOf('first-server.md', 'js');
/** The outputs that the page shows, in order. */
const outputs = blocksOf('first-server.md', 'text').map((text) => text.trim());
const blocks = commandBlocks.filter(({ page }) => page === 'docs/first-server.md');

/** Runs the page's next block on the machine that its heading names, and returns the output. `folder` starts at that user's home. */
async function runNextBlock(folder: string, exitCode = 0): Promise<string> {
  const { heading, commands } = blocks.shift() ?? expect.unreachable('the page has no further block');
  const lines = commands.map((line) =>
    line.replaceAll('shop.example', 'shop.localhost').replace(/https:\/\/nodejs\.org\/\S+/, `file://${archive}`),
  );
  host.write('/srv/block.sh', [`cd && cd ${folder}`, ...lines].map((line) => `${line} || exit\n`).join(''));
  const user = heading.endsWith('your computer') ? 'ann' : 'root';
  const { code, stdout, stderr } = await host.attempt(`runuser -u ${user} -- bash -o pipefail /srv/block.sh 2>&1`);
  expect(code, `${lines.join('\n')}\n${stdout}${stderr}`).toBe(exitCode);
  return stdout;
}

async function saveApp(text: string): Promise<void> {
  host.write('/srv/app.mjs', text);
  await host.run('install -o ann -m 644 /srv/app.mjs ~ann/shop/app.mjs');
}

const pagesIn = (output: string): string | undefined => output.match(/^(?:visit|hello) \d+$/gm)?.join('\n');

beforeAll(async () => {
  await host.boot();
  const asAnn = (line: string): string => `runuser -u ann -- sh -c "cd && ${line}"`;
  await host.run(
    [
      'apt-get install -y git',
      'useradd --create-home ann',
      `cp -a /srv/npm ~ann/.npm\nmv ${tarballName} ~ann\nchown -R ann: ~ann\ncd /\nrm -r /srv/shop`,
      asAnn("ssh-keygen -q -t ed25519 -N '' -f ~ann/.ssh/id_ed25519"),
      asAnn('git config --global user.name Ann && git config --global user.email ann@localhost'),
      'install -D -m 600 ~ann/.ssh/id_ed25519.pub ~/.ssh/authorized_keys',
      // Like the official archive, this one has a folder at its top, and files that belong to an ordinary user.
      `tar -I 'gzip -1' -cf ${archive} --owner=ann --group=ann --transform 'flags=r;s,^usr,node,' usr/bin/{node,npm,npx} usr/lib/node_modules/npm usr/etc/npmrc`,
    ].join('\n'),
  );
  await host.until('ssh-keyscan shop.localhost | grep . >/etc/ssh/ssh_known_hosts');
}, setupMs);
afterAll(() => host.remove(), setupMs);

test('leads from an empty server to a site with HTTPS', { timeout: setupMs }, async () => {
  await runNextBlock('.');
  await saveApp(app);
  await runNextBlock('shop');

  // From here on, only the server needs Node, and it has none.
  await host.run('rm -r /usr/bin/{node,npm,npx} /usr/lib/node_modules');
  await runNextBlock('.');
  await startAuthority(host);
  await host.run(acceptTerms);
  await runNextBlock('.');
  const installed = await runNextBlock('/srv/shop');
  expect(installed).toContain('shop serves on https://shop.localhost/');
  expect(installed).not.toContain('warning');
  expect((await runNextBlock('/srv/shop')).match(/^n\d +\d+ +alive/gm)).toHaveLength(2);
  expect(pagesIn(await runNextBlock('shop'))).toBe(outputs[0]);
});

test('deploys a push, refuses a broken one, and rolls back, all in one session', { timeout: setupMs }, async () => {
  await host.run('cp -a /srv/npm ~shop/.npm\nchown -R shop: ~shop/.npm');
  await saveApp(app.replace('`visit', '`hello'));
  expect(pagesIn(await runNextBlock('shop'))).toBe(outputs[1]);
  expect(await runNextBlock('shop', 1)).toMatch(/Error: oops.*pre-receive hook declined/s);
  expect(pagesIn(await runNextBlock('shop'))).toBe(outputs[2]);
  expect(pagesIn(await runNextBlock('shop'))).toBe(outputs[3]);
});

test('sets up nightly backups, and gets a file back', { timeout: setupMs }, async () => {
  expect(await runNextBlock('.')).toMatch(/password +[0-9a-f]{40}\n.*shop: stored a complete snapshot/s);
  expect(await host.run('systemctl is-active limpet-backup.timer\nlimpet status')).toMatch(
    /^active\n.*last complete backup: \d+ (?:s|min) ago/s,
  );
  expect(await host.run('cat ~/restored/var/lib/shop/releases/*/app.mjs')).toBe(app.trim());
  expect([blocks, outputs]).toMatchObject([{ length: 0 }, { length: 4 }]);
});

test('adds a second site that sleeps, and keeps all sessions through sleep and a reboot', {
  timeout: setupMs,
}, async () => {
  const visitBoth = async (): Promise<string[]> => [
    await host.run('curl -fsS -m 60 -b ~/shop.jar -c ~/shop.jar https://shop.localhost/'),
    await host.run('curl -fsS -m 60 -b ~/wiki.jar -c ~/wiki.jar https://wiki.localhost/'),
  ];
  const [installHaproxy] = commandBlocks.find(({ heading }) => heading === 'Add more apps')?.commands ?? [];
  host.write('/srv/wiki/app.mjs', app.replace('`visit', '`wiki'));
  await host.run(
    [
      'cp ~ann/shop/cookies ~/shop.jar',
      'echo 127.0.0.1 wiki.localhost >>/etc/hosts',
      installHaproxy,
      'cd /srv/wiki\ncp ../shop/package*.json .\nnpm ci',
      '(umask 077 && echo SESSION_SECRET=wiki >.env)',
      'limpet service install app.mjs --domain wiki.localhost --env-file .env --adopt-sessions on --sleep-after 1s',
    ].join('\n'),
  );
  expect(await visitBoth()).toEqual(['visit 6', 'wiki 1']);
  const readersOf = (file: string): Promise<string> =>
    host.run(`for user in shop wiki nobody; do ! runuser -u $user -- test -r ${file} || echo $user; done | xargs`);
  expect(await Promise.all(['/srv/shop/app.mjs', '/srv/wiki/app.mjs', '/srv/wiki/.env'].map(readersOf))).toEqual([
    'shop nobody',
    'wiki nobody',
    'wiki',
  ]);

  await host.until('limpet status --service wiki | grep "^wiki is asleep since"');
  expect(await host.run('pgrep -u wiki || true')).toBe('');
  expect(await visitBoth()).toEqual(['visit 7', 'wiki 2']);

  await host.reboot();
  expect(await visitBoth()).toEqual(['visit 8', 'wiki 3']);
});
