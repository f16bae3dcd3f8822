import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestHost } from './host.ts';
import { setupMs, tarballName } from './prepare.ts';

/* Root types the commands of maintenance mode and of releases. The tests go on from each other. */

const host = new TestHost();
const url = 'http://127.0.0.1:8100';
const visit = (): Promise<string> => host.run(`curl -sS -m 60 -o /dev/null -w '%{http_code}' ${url}/`);
const visitAsOwner = (): Promise<string> => host.run(`curl -fsS -m 60 -b ~/jar ${url}/`);

/** The app fails every request if its name is `broken`. */
const appOf = (name: string): string =>
  `require('node:http').createServer((_, res) => res.writeHead(${name === 'broken' ? 500 : 200}).end('${name}')).listen(process.env.PORT);`;

/** Pushes as the service's user, as sshd would, while a visitor keeps coming. */
function push(name: string): Promise<string> {
  host.write('/srv/work/app.js', appOf(name));
  return host.run(
    [
      'cd /srv/work\ngit init -qb main . 2>/dev/null || true\nchown -R shop: .',
      `while sleep 0.2; do curl -s ${url}/; done >/dev/null & visitor=$!`,
      `runuser -u shop -- sh -c 'git add -A && git -c user.name=a -c user.email=a@localhost commit -qm ${name}'`,
      'runuser -u shop -- env OVER=2s git push /var/lib/shop/repo.git main 2>&1 || echo "git has exited with $?"',
      'kill $visitor',
    ].join('\n'),
  );
}

beforeAll(async () => {
  await host.boot();
  host.write('/srv/plain/app.js', appOf('installed'));
  await host.run(`npm install -g ./${tarballName}\napt-get install -y git`);
  await host.run(
    `cd /srv/plain\nlimpet service install app.js --name shop --nodes 2 --port 8100 --git --build true --test 'curl -sS -o /dev/null -w "test: %{http_code}\\n" $BASE_URL/'`,
  );
}, setupMs);
afterAll(() => host.remove(), setupMs);

test('a stopped service starts closed, and stays closed through a reboot and an upgrade', async () => {
  const output = await host.run('cd /\nsystemctl stop shop\nlimpet maintenance on');
  expect(await host.run('stat -c "%U %a" /var/lib/shop/limpet/maintenance.json')).toBe('shop 600');
  await host.reboot();
  await host.until('systemctl is-active shop');
  expect(await visit()).toBe('503');
  const link = `${url}${/^ {2}(\S+)$/m.exec(output)?.[1]}`;
  expect(await host.run(`curl -fsSL -c ~/jar '${link}'`)).toBe('installed');
  expect(await host.run('limpet maintenance on')).toContain(link);

  const visits = host.run(
    `until [ -e /run/upgraded ]; do curl -sS -o /dev/null -w '%{http_code}\\n' ${url}/; sleep 0.05; done | uniq`,
  );
  await host.run('cd /\nlimpet upgrade').finally(() => host.run('touch /run/upgraded'));
  expect([await visits, await visitAsOwner()]).toEqual(['503', 'installed']);
});

test('pushes pass their test and their home page check, whatever visitors get', async () => {
  expect(await push('one')).toMatch(/test: 200.*serves all users/s);
  expect(await push('broken')).toContain('its home page fails');
  expect([await visit(), await visitAsOwner()]).toEqual(['503', 'one']);
});

test('root lists the releases, returns to the first, and goes forwards while the service is stopped', async () => {
  const listed = await host.run('cd /\nlimpet releases');
  expect(listed).toMatch(/^commit .*\n\w+ .* live +one\n0-installed .*as it was installed\)$/);
  const [commit] = /^\w+(?= .* live)/m.exec(listed) ?? [];
  expect(await host.run('limpet status')).toMatch(new RegExp(`^MAINTENANCE .*\nlive: commit ${commit} \\(one\\)`, 's'));
  expect(await host.run('limpet rollback --to 0-installed')).toContain('the release 0-installed serves');
  expect(await visitAsOwner()).toBe('installed');

  expect(await host.run('systemctl stop shop\nlimpet releases')).toMatch(/^0-installed .* current /m);
  expect(await host.run(`limpet rollback --to=${commit}`)).toContain('serves from the next start on');
  await host.run('systemctl start shop\nlimpet maintenance off');
  expect(await host.run(`curl -fsS ${url}/`)).toBe('one');
});

test('a sleeping site shows the mode and its releases without waking, and wakes closed', async () => {
  await host.run('cd /srv/plain\nlimpet service install --sleep-after 5s\nlimpet maintenance on');
  await host.until('limpet status | grep "is asleep"');
  expect(await host.run('limpet releases')).toMatch(/ current +one$/m);
  expect(await host.run('limpet status')).toMatch(/^shop is asleep .*\nMAINTENANCE .*\nlive: commit \w+ \(one\)/);
  expect(await visit()).toBe('503');
});
