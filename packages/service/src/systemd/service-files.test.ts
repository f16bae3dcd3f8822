import { describe, expect, test } from 'vitest';
import { formatHook, formatServiceUnit, formatSocketUnit, type ServicePlan } from './service-files.ts';

const shop: ServicePlan = {
  name: 'shop',
  folder: '/srv/shop',
  hasReleases: false,
  runDir: '/var/lib/shop/limpet',
  node: '/usr/bin/node',
  command: '/srv/shop/node_modules/limpet/bin/limpet.js',
  start: { words: ['app.mjs'], flags: {}, rest: [] },
  addresses: ['127.0.0.1:8080'],
  stopSeconds: 152,
  hookCommand: '/srv/shop/node_modules/limpet/bin/limpet.js',
};

describe('the files of a service', () => {
  // `vitest --update` writes the manual's copies.
  test('are those of the manual', async () => {
    await expect(formatServiceUnit(shop)).toMatchFileSnapshot('../../../../docs/limpet.service');
    await expect(formatSocketUnit(shop)).toMatchFileSnapshot('../../../../docs/limpet.socket');
  });

  test('keep an argument on its line, and out of the reach of variables and specifiers', () => {
    const unit = formatServiceUnit({ ...shop, start: { ...shop.start, rest: ['a\nUser=root', '$HOME%n'] } });
    expect(unit).toContain(String.raw`start app.mjs -- "a\nUser=root" "$$HOME%%n"`);
  });

  test('put a Node outside the usual folders into the PATH of the app and of the build', () => {
    const plan = { ...shop, node: '/opt/node/bin/node' };
    expect(formatServiceUnit(plan)).toContain(' PATH=/opt/node/bin:/usr/local/sbin:');
    expect(formatHook(plan)).toContain('\nPATH=/opt/node/bin:$PATH\n');
  });

  test.each([
    [['dist/main.js'], ['--verbose'], 'dist/main.js -- --verbose'],
    [['npm', 'start'], [], "'npm start'"],
    [[], ['node', 'app.js'], "'node app.js'"],
  ])('have the hook deploy %j with %j', (words, rest, line) => {
    expect(formatHook({ ...shop, start: { words, flags: {}, rest } })).toContain(`/bin/limpet.js receive ${line}\n`);
  });
});
