import { join } from 'node:path';
import { expect, test } from 'vitest';
import { inOwnRelease } from '../../../packages/supervisor/src/settings/releases.ts';
import { startSite, write } from './push-site.ts';

const app = `import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
const name = readFileSync(process.env.PWD + '/name.txt', 'utf8');
createServer((_, res) => res.end(name)).listen(process.env.PORT);`;

test('a pushed version reads its own files through PWD, although current moves only after its start', async () => {
  const { work, at, sh, served } = await startSite(1);
  write(at('shared.txt'), 'uploads\n');
  write(at('shared/uploads/photo'), '');
  write(join(work, 'app.mjs'), app);
  for (const name of ['two', 'three']) {
    write(join(work, 'name.txt'), name);
    await sh(`git add -A && git commit -qm ${name} && OVER=0s git push production main`);
    expect(await served()).toBe(name);
  }

  // An app may store the path of an upload, which has to outlive the release.
  const [link, folder] = [at('current'), at('previous')];
  const version = { program: { file: '', nodeArgs: [], release: { link, folder } }, awaitsLink: true } as const;
  expect(inOwnRelease(`cd ${link}; node '${link}/app.mjs' ${link}/uploads ${link}-logs`, version)).toBe(
    `cd ${folder}; node '${folder}/app.mjs' ${link}/uploads ${link}-logs`,
  );
});
