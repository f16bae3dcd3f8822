import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { TestHost } from '../host.ts';
import { setupMs, tarballName } from '../prepare.ts';
import { installBuilds, notesApp, push } from './stored-builds.ts';
import { addAddress } from './stored-sites.ts';

/* The static site needs ports 443 and 80, so these sites have a host of their own. Each test continues from the one before it. */

const host = new TestHost();
const curl = (words: string): Promise<string> => host.run(`curl -fsS -m 60 ${words}`);

async function expectSites(page: string, word: string): Promise<void> {
  expect(await curl('-L -H accept:text/html https://www.guide.test/a/deep/link')).toBe(page);
  expect(await curl('-I https://guide.test/assets/site.css')).toMatch(/immutable.*x-frame-options: DENY/s);
  expect(await curl('http://127.0.0.1:8100/')).toBe(`${word} private`);
}

beforeAll(async () => {
  await host.boot();
  await installBuilds(host);
  await expectSites('three', 'second');
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('a static site and an app that a global 5.0.0 has installed', () => {
  test('serve on through limpet upgrade, and take pushes with their old hooks', async () => {
    await host.run(`npm install -g ./${tarballName}\ncd /\nlimpet upgrade --all`);
    await expectSites('three', 'second');
    await push(host, 'guide', 'Say four', 'printf four >pages/index.html');
    host.write('/srv/notes-work/second.js', notesApp('third'));
    await push(
      host,
      'notes',
      'Bring the export back',
      'sed -i \'s/\\]/,"export: exec sleep 1d"]/\' limpet.config.yaml',
    );
    await expectSites('four', 'third');
    await host.until("limpet status --service notes | grep -E '^export .* drained '");
  });

  test('list the releases of 5.0.0, and go back to one of them', async () => {
    const list = await host.run('limpet releases --service guide');
    expect(list).toMatch(/live +Say four\n.*Say three\n.*Say two\n.*as it was installed/);
    const [, commit] = /^(\w+) .*Say two$/m.exec(list) ?? [];
    await host.run(`limpet rollback --to ${commit} --service guide`);
    await expectSites('two', 'third');
  });

  test('keep their flags and builds through the next install and a reboot', async () => {
    for (const name of ['guide', 'notes'])
      expect(await host.run(`cd /srv/${name}\nlimpet service install`)).not.toContain('changed by hand');
    await push(host, 'guide', 'Say five', 'printf five >pages/index.html');
    await host.reboot();
    await addAddress(host);
    await expectSites('five', 'third');
  });
});
