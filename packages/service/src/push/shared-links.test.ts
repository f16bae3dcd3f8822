import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Cutover } from './cutover.ts';
import { GitRepository } from './repository.ts';
import { SharedLinks } from './shared-links.ts';

/** Links a release whose commit changes `uploads/logo.svg` from "first" to "second". The server's file has the text `onServer`. */
function pushLogo(onServer: string) {
  const site = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-links-')));
  onTestFinished(() => rmSync(site, { recursive: true }));
  const script = `mkdir -p work/uploads shared/uploads releases/next && echo uploads >shared.txt && cd work && git init -q
    for text in first second; do
      printf $text >uploads/logo.svg && git add -A && git -c user.name=a -c user.email=a@localhost commit -qm a
    done`;
  execFileSync('sh', ['-ec', script], { cwd: site });
  const [release, logo] = [join(site, 'releases/next'), join(site, 'shared/uploads/logo.svg')];
  writeFileSync(logo, onServer);
  const repository = new GitRepository(join(site, 'work/.git'));
  repository.extract('HEAD', release);
  const links = new SharedLinks(release, ['uploads/logo.svg'], repository, [], new Cutover(release, null));
  links.link();
  return { links, release, logo };
}

describe('a pushed file in a shared folder', () => {
  test('replaces that of an earlier push, once the release serves', () => {
    const { links, release, logo } = pushLogo('first');
    expect(readFileSync(logo, 'utf8')).toBe('first');
    links.commit();
    expect([readFileSync(logo, 'utf8'), readdirSync(release)]).toEqual(['second', ['uploads']]);
  });

  test('is reported as unused if the app has written that file', () => {
    const { links, logo } = pushLogo('uploaded');
    links.commit();
    expect([readFileSync(logo, 'utf8'), [...links.unused]]).toEqual(['uploaded', ['uploads/logo.svg']]);
  });

  test('does not replace what the app writes during the deploy', () => {
    const { links, logo } = pushLogo('first');
    writeFileSync(logo, 'uploaded');
    links.commit();
    expect(readFileSync(logo, 'utf8')).toBe('uploaded');
  });
});

describe('a build that replaces the link to a shared folder', () => {
  const buildWith = (script: string) => {
    const { links, release } = pushLogo('first');
    execFileSync('sh', ['-ec', script], { cwd: release });
    return links.findDiscardedBuild();
  };

  test('is refused if the link would discard a file that it has made', () => {
    expect(buildWith('rm uploads && mkdir -p uploads/a && echo built >uploads/a/page.html')).toMatch(
      /own files in place of uploads.*delete its line in .*shared\.txt/,
    );
  });

  test.each([
    'rm uploads',
    'rm uploads && mkdir -p uploads/empty && touch uploads/.gitkeep',
    'cp -rL uploads copy && rm uploads && mv copy uploads',
  ])('loses nothing after %s', (script) => {
    expect(buildWith(script)).toBeNull();
  });
});
