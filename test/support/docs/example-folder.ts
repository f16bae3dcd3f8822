import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';
import { counterApp, limpetBin, temporaryFolder } from '../cluster.ts';

/** Waits for the cluster to settle, so that the next command sees the result of the last one. */
const settled = `for round in $(seq 100); do
  limpet status --json | node -e '
    const { settled, nodes } = JSON.parse(require("node:fs").readFileSync(0));
    process.exit(settled && nodes.every(({ health, mode }) => health === "alive" || mode === "drain") ? 0 : 1)' && exit 0
  sleep 0.2
done
exit 1`;

/**
 * Makes a folder with the files that the pages assume: an app under each name that they use, a buildable project and a certificate.
 * `path` is PATH with `limpet`, `npx limpet` and `settled` in it.
 */
export function readersFolder(): { readonly folder: string; readonly path: string } {
  const folder = temporaryFolder();
  const bin = join(folder, 'bin');
  mkdirSync(bin);
  mkdirSync(join(folder, 'dist'));
  for (const name of ['app.mjs', 'app.js', 'new.mjs', 'new.js', 'dist/server.js'])
    writeFileSync(join(folder, name), `import ${JSON.stringify(counterApp)};\n`);
  writeFileSync(join(folder, '.env'), 'GREETING=hello\n');
  const about = { name: 'shop', version: '1.0.0' };
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...about, type: 'module', scripts: { build: 'true' } }));
  const lock = { ...about, lockfileVersion: 3, packages: { '': about } };
  writeFileSync(join(folder, 'package-lock.json'), JSON.stringify(lock));
  for (const [name, kind] of [
    ['site.pem', 'cert'],
    ['site.key', 'key'],
  ] as const)
    copyFileSync(join(repositoryRoot, `test/fixtures/tls/localhost.${kind}.pem`), join(folder, name));

  const command = (name: string, text: string) =>
    writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  command('limpet', `exec '${process.execPath}' '${limpetBin}' "$@"`);
  command('npx', 'exec "$@"');
  command('settled', settled);
  return { folder, path: `${bin}:${process.env['PATH']}` };
}
