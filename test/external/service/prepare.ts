import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { repositoryRoot } from '../../repository/tree.ts';
import { registryEnv, runCommand } from '../../support/command.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';

/* What all hosts have in common. It is made once for a run, or once for all runs if it does not depend on the source. */

export const hostScript = join(repositoryRoot, 'scripts/checks/test-host.sh');
export const version: string = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')).version;
export const tarballName = `limpet-${version}.tgz`;
/** What shop.mjs and chat.mjs need besides the packages of the README's app. libsql is SQLite, and npm has its binaries. */
export const shopManifest = JSON.stringify({ dependencies: { dotenv: '^18.0.0', libsql: '^0.5.0', ws: '^8.0.0' } });
/** What queue.mjs needs. */
export const queuePackages = 'bullmq@6 ioredis@6';
/** Empty for this machine's Debian. */
export const defaultSuite = process.env.LIMPET_HOST_SUITE ?? '';
/** For a download of Debian, a build of the former release, or the deletion of a host with all its releases. */
export const setupMs = 20 * 60_000;

/** Outside the clone, because `npm ci` would delete it. Each file is named after all that it is made from. */
const cache = join(homedir(), '.cache/limpet-tests');
/** The tarballs of earlier releases in `/srv`, with their commits. `former` is the last without `limpet service`. */
const earlierReleases = {
  former: '6861805b',
  '0.2.0': '41f231de',
  '0.3.0': '8793bb1c',
  '0.4.0': 'bbbc6b5e',
  '0.5.0': '9adb969d',
  '0.6.0': '74a0382d',
  '0.7.0': '3ba5b254',
  '0.8.0': '0ed69b3b',
  '0.9.0': 'eecf9c2f',
  '0.10.0': 'f2c3ccb0',
  '1.0.0': '0869cfcc',
  '2.0.0': '83693867',
  '3.0.0': 'fa1bc10e',
  '4.0.0': '841274b9',
  '5.0.0': '1bd42a9a',
};

/** Runs a line for bash on this machine, with `args` as `$1` and so on. */
export async function runOnMachine(line: string, folder: string, ...args: string[]): Promise<string> {
  const options = { folder, env: registryEnv, timeoutMs: setupMs };
  const { code, stdout, stderr } = await runCommand('bash', ['-ec', line, '-', ...args], options);
  if (code !== 0) throw new Error(`${line}\nexit code ${code}\n${stdout.slice(-2_000)}\n${stderr.slice(-4_000)}`);
  return stdout.trim();
}

/** Makes `$file` with a line for bash, once for all runs. Others that need it meanwhile wait. */
async function cached(name: string, line: string, folder: string, ...args: string[]): Promise<string> {
  const file = join(cache, name);
  mkdirSync(cache, { recursive: true });
  const once = 'file=$1; shift; exec 9>"$file.lock"; flock 9; test ! -e "$file" || exit 0';
  await runOnMachine(`${once}; ${line}`, folder, file, ...args);
  return file;
}

/** The tar file of a Debian. */
export function imageOf(suite: string): Promise<string> {
  const digest = createHash('sha256').update(readFileSync(hostScript)).digest('hex').slice(0, 12);
  return cached(`test-host-${suite}${digest}.tar`, '"$1" image "$file" "$2"', tmpdir(), hostScript, suite);
}

/** The folder of conda-forge's build of a Node on which earlier releases run. It works at `/opt/node-<major>`. */
export const olderNodeOf = (major: number): Promise<string> =>
  cached(
    `node-${major}`,
    'rm -rf "$file.new" && micromamba create --yes --quiet --prefix "$file.new" --relocate-prefix "/opt/node-$1" --channel conda-forge "nodejs=$1" && mv "$file.new" "$file"',
    tmpdir(),
    String(major),
  );

/** The program file of conda-forge's latest restic. The hosts have Debian's. */
export async function latestRestic(): Promise<string> {
  const install = 'micromamba create --yes --quiet --prefix "$file.new" --channel conda-forge "restic>=0.18.1"';
  return join(
    await cached('restic-0.18.1', `rm -rf "$file.new" && ${install} && mv "$file.new" "$file"`, tmpdir()),
    'bin/restic',
  );
}

const buildRelease = (folder: string, commit: string): Promise<string> =>
  cached(
    `limpet-${commit}.tgz`,
    'mkdir "$2" && cd "$2" && git -C "$1" archive "$2" | tar -x && npm ci && npm pack && mv limpet-*.tgz "$file"',
    folder,
    repositoryRoot,
    commit,
  );

/** Adds the packages and their dependencies to the cache in `srv/npm`, where npm in a host finds all that it installs. */
const cachePackages = (folder: string, srv: string, manifest: string, ...packages: string[]): Promise<string> =>
  runOnMachine(
    'cd "$(mktemp -d -p .)" && echo "$1" >package.json && shift && npm install --no-audit --cache "$@"',
    folder,
    manifest,
    join(srv, 'npm'),
    ...packages,
  );

/** Writes what a host needs for the README's app and this Limpet into `folder/files`. */
export async function writeBasicFiles(folder: string): Promise<string> {
  const files = join(folder, 'files');
  const srv = join(files, 'srv');
  for (const path of ['srv/shop', 'usr/etc']) mkdirSync(join(files, path), { recursive: true });
  writeFileSync(join(srv, 'shop/app.mjs'), readmeApp);
  // The script `prepack` would rewrite the bundle while other tests run it.
  await runOnMachine('npm pack --ignore-scripts --silent --pack-destination "$1"', repositoryRoot, join(srv, 'shop'));
  await cachePackages(folder, srv, '{}', join(srv, 'shop', tarballName), 'express', 'express-session');
  const registry = await runOnMachine('npm config get registry', folder);
  writeFileSync(
    join(files, 'usr/etc/npmrc'),
    `registry=${registry}\noffline=true\naudit=false\nupdate-notifier=false\n`,
  );
  return files;
}

/** The same, with the earlier releases and the packages of the other test apps. */
export async function writeFiles(folder: string): Promise<string> {
  const files = await writeBasicFiles(folder);
  const srv = join(files, 'srv');
  for (const [name, commit] of Object.entries(earlierReleases))
    cpSync(await buildRelease(folder, commit), join(srv, `${name}.tgz`));
  cpSync(join(repositoryRoot, 'test/external/service/load.mjs'), join(srv, 'load.mjs'));
  for (const tarball of ['5.0.0.tgz', '4.0.0.tgz', '3.0.0.tgz', 'former.tgz'])
    await cachePackages(folder, srv, shopManifest, join(srv, tarball), 'express', 'express-session');
  const own = [join(srv, 'shop', tarballName), 'express', 'express-session', ...queuePackages.split(' ')];
  await cachePackages(folder, srv, shopManifest, ...own);
  return files;
}

/** Vitest calls this once before the test files of this folder, and the function that it returns after them. */
export async function setup(project: TestProject): Promise<() => void> {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-host-files-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  try {
    const write = project.name === 'first-server' ? writeBasicFiles : writeFiles;
    project.provide('hostFiles', await write(folder));
  } catch (error) {
    remove();
    throw error;
  }
  return remove;
}

// CI runs this file to build the image. If that fails, CI skips its test under systemd and prints the reason.
if (import.meta.main)
  await imageOf(defaultSuite).catch(({ message }: Error) => {
    const lastLines = message.trim().split('\n').slice(1).slice(-5).join('\n');
    process.stdout.write(`this machine cannot build the Debian of a test host:\n${lastLines}\n`);
    process.exitCode = 1;
  });

declare module 'vitest' {
  interface ProvidedContext {
    /** The folder whose content is copied to the root of each host. */
    hostFiles: string;
  }
}
