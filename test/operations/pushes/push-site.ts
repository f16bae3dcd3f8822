import { mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';

export const limpet = join(repositoryRoot, 'bin/limpet.js');

export function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

/** A bare repository with the hook, and a clone of it with these files. */
export async function makeSite(files: Readonly<Record<string, string>> = {}) {
  const [site, work] = [realpathSync(temporaryFolder()), temporaryFolder()];
  const build = `test ! -e ${site}/registry-is-down && mkdir -p node_modules/.bin && ln -s ${limpet} node_modules/.bin/limpet`;
  const all = {
    'app.mjs': '',
    'package.json': JSON.stringify({ scripts: { build } }),
    'package-lock.json': JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }),
    ...files,
  };
  for (const [path, text] of Object.entries(all)) write(join(work, path), text);
  const env = { LIMPET_RUN_DIR: join(site, '.limpet'), npm_config_offline: 'true', npm_config_audit: 'false' };
  const attempt = async (script: string): Promise<{ readonly code: number | null; readonly output: string }> => {
    const { code, stdout, stderr } = await runCommand('sh', ['-ec', script], { folder: work, env });
    return { code, output: stdout + stderr };
  };
  /** The script must succeed, unless it ends with a push that the hook refuses. */
  const sh = async (script: string): Promise<string> => {
    const { code, output } = await attempt(script);
    expect(code, output).toBe(output.includes('Nothing was deployed') ? 1 : 0);
    return output;
  };
  await sh(`git init -qb main && git config user.name a && git config user.email a@localhost && git add -A
    git init -q --bare ${site}/repo.git && git remote add production ${site}/repo.git`);
  const saveHook = (name: string, words: string): void => {
    const hook = `#!/bin/sh\nexec ${process.execPath} ${limpet} receive ${words}\n`;
    writeFileSync(join(site, 'repo.git/hooks', name), hook, { mode: 0o755 });
  };
  /** The hook runs the build script's command itself, which saves two starts of npm in each push. */
  const writeHook = (flags = '', name = 'pre-receive', app = 'app.mjs'): void =>
    saveHook(name, `${flags.includes('--build') ? '' : `--build '${build}'`} ${flags} ${app}`);
  writeHook();
  return {
    site,
    work,
    attempt,
    sh,
    writeHook,
    /** Writes a hook without `--build`, which installs and builds with the package manager. */
    useDefaultBuild: (flags = ''): void => saveHook('pre-receive', `${flags} app.mjs`),
    limpet: (...words: string[]) => runCommand(process.execPath, [limpet, ...words], { folder: work, env }),
    at: (path: string): string => join(site, path),
    push: (flags = ''): Promise<string> => sh(`git commit -q --allow-empty -m a && git push ${flags} production main`),
    rollBack: (): Promise<string> => sh(`ln -sfn "$(readlink ${site}/previous)" ${site}/current`),
    leaveAsTold: (output: string): Promise<string> => sh(/or run: (.*?)\s*$/m.exec(output)?.[1] ?? 'false'),
  };
}

/** Responds with its name. It starts only while the site has no file `<name>-is-broken`. */
const appOf = (name: string): string => `import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
if (existsSync('../../${name}-is-broken')) throw new Error('no such table');
createServer((_, res) => res.end('${name}')).listen(process.env.PORT);`;

/** A site whose cluster serves the release `one`. */
export async function startSite(nodes: number, ...flags: string[]) {
  const made = await makeSite();
  const pushRelease = (name: string): Promise<string> => {
    write(join(made.work, 'app.mjs'), appOf(name));
    return made.sh(`git commit -qam ${name} && OVER=0s git push production main`);
  };
  await pushRelease('one');
  const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', made.at('current'), ...command];
  const cluster = await startCluster({ app: made.at('current/app.mjs'), nodes, folder: made.site, flags, through });
  return { ...made, cluster, pushRelease, served: async (): Promise<string> => (await fetchOnce(cluster.url)).body };
}
