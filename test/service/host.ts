import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { repositoryRoot } from '../house/tree.ts';
import { type CommandResult, registryEnv, runCommand } from '../support/command.ts';
import { readmeApp } from '../support/docs/readme-app.ts';
import { waitUntil } from '../support/wait-until.ts';

const script = join(repositoryRoot, 'scripts/checks/test-host.sh');
const cache = join(repositoryRoot, 'node_modules/.cache');
/** The tarballs of earlier releases in `/srv`, with their commits. `former` is the last without `limpet service`. */
const earlierReleases = { former: '6861805b', '0.2.0': '41f231de', '0.3.0': '8793bb1c', '0.4.0': 'bbbc6b5e' };
/** What shop.mjs needs besides the packages of the README's app. libsql is SQLite, and npm has its binaries. */
const shopPackages = { dotenv: '^17.0.0', libsql: '^0.5.0' };
/** For a download of Debian, a build of the former release, or the deletion of a host with all its releases. */
export const setupMs = 20 * 60_000;
const commandMs = 10 * 60_000;

const shopManifest = JSON.stringify({ dependencies: shopPackages });

export const tarballName = `limpet-${JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')).version}.tgz`;

/** Runs a line for bash on this machine, with `args` as `$1` and so on. */
async function prepare(line: string, folder: string, ...args: string[]): Promise<string> {
  const options = { folder, env: registryEnv, timeoutMs: setupMs };
  const { code, stdout, stderr } = await runCommand('bash', ['-ec', line, '-', ...args], options);
  expect(code, `${line}\n${stdout.slice(-2_000)}\n${stderr.slice(-4_000)}`).toBe(0);
  return stdout.trim();
}

/** Makes `$file` with a line for bash, once for all runs. Test files that need it meanwhile wait. */
async function cached(name: string, line: string, folder: string, ...args: string[]): Promise<string> {
  const file = join(cache, name);
  mkdirSync(cache, { recursive: true });
  const once = 'file=$1; shift; exec 9>"$file.lock"; flock 9; test ! -e "$file" || exit 0';
  await prepare(`${once}; ${line}`, folder, file, ...args);
  return file;
}

const buildFormer = (folder: string, commit: string): Promise<string> =>
  cached(
    `limpet-${commit}.tgz`,
    'mkdir "$2" && cd "$2" && git -C "$1" archive "$2" | tar -x && npm ci && npm pack && mv limpet-*.tgz "$file"',
    folder,
    repositoryRoot,
    commit,
  );

/** Debian 13. Its host has Debian's own Node, which cannot change its user. */
export const debian13 = 'trixie';

/** A booted Debian without a network. `/srv/shop` has the README's app and this Limpet's tarball, `/srv/former.tgz` is the former release. */
export class TestHost {
  readonly #folder = mkdtempSync(join(tmpdir(), 'limpet-host-'));
  #powerOff: () => Promise<unknown> = async () => {};

  /** Without a `suite`, the host has this machine's Debian and Node. */
  async boot(suite = process.env.LIMPET_HOST_SUITE ?? ''): Promise<void> {
    const folder = this.#folder;
    const digest = createHash('sha256').update(readFileSync(script)).digest('hex').slice(0, 12);
    const image = await cached(`test-host-${suite}${digest}.tar`, '"$1" image "$file" "$2"', folder, script, suite);
    await prepare('"$1" create . "$2"', folder, script, image);
    for (const [name, commit] of Object.entries(earlierReleases))
      cpSync(await buildFormer(folder, commit), this.pathOf(`/srv/${name}.tgz`));
    this.write('/srv/shop/app.mjs', readmeApp);
    this.write('/srv/load.mjs', readFileSync(new URL('load.mjs', import.meta.url), 'utf8'));
    await prepare('npm run --silent pack -- --out "$1"', repositoryRoot, this.pathOf('/srv/shop'));
    // npm in the host finds all that it installs in this cache.
    const fill =
      'mkdir -p "$1" && cd "$1" && echo "$4" >package.json && npm install --cache "$2" "$3" express express-session';
    for (const [name, tarball] of Object.entries({ own: `/srv/shop/${tarballName}`, old: '/srv/former.tgz' }))
      await prepare(fill, folder, name, this.pathOf('/srv/npm'), this.pathOf(tarball), shopManifest);
    // Debian's npm can take tarballs from that cache, but not the lists of versions. It still runs `npx`, and the builds of a push.
    const addNpm =
      'cp -aL "$(dirname "$(readlink -f "$(command -v npm)")")/.." "$1/npm" && ln -s ../npm/bin/npm-cli.js "$1/bin/npm"';
    if (suite !== '') await prepare(addNpm, folder, this.pathOf('/usr/local'));
    const registry = await prepare('npm config get registry', folder);
    // Debian's npm reads the second file.
    for (const file of ['/usr/etc/npmrc', '/etc/npmrc'])
      this.write(file, `registry=${registry}\noffline=true\naudit=false\nupdate-notifier=false\n`);

    const child = spawn(script, ['boot', folder], { stdio: ['pipe', 'ignore', 'inherit'] });
    const ended = once(child, 'exit');
    this.#powerOff = () => {
      child.stdin.end();
      return ended;
    };
    await this.#booted();
    await this.run('cp -a /srv/npm ~/.npm');
  }

  async remove(): Promise<void> {
    await this.#powerOff();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** Where a file of the host is on this machine. */
  pathOf(path: string): string {
    return join(this.#folder, 'root', path);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(this.pathOf(path)), { recursive: true });
    writeFileSync(this.pathOf(path), text);
  }

  /** Copies the Node that runs the tests. */
  addOwnNode(path: string): void {
    cpSync(process.execPath, this.pathOf(path));
  }

  /** Writes an app with a private `.env`, an empty `uploads/` and, from its first use on, `shop.db`. */
  writeShop(folder: string): void {
    this.write(`${folder}/app.mjs`, readFileSync(new URL('shop.mjs', import.meta.url), 'utf8'));
    this.write(`${folder}/package.json`, shopManifest);
    this.write(`${folder}/.gitignore`, 'node_modules\n.env\nuploads/*\n!uploads/.keep\nshop.db*\n');
    this.write(`${folder}/uploads/.keep`, '');
    writeFileSync(this.pathOf(`${folder}/.env`), 'SECRET=private\n', { mode: 0o600 });
  }

  /** Runs lines for bash as root, in `/srv/shop`, until one fails. */
  attempt(lines: string): Promise<CommandResult> {
    // `set -e` alone ignores a failure in front of `&&`.
    const checked = lines.split('\n').map((line) => `${line} || exit`);
    const text = ['cd /srv/shop', 'set -o pipefail', ...checked].join('\n');
    return runCommand(script, ['run', this.#folder, text], { timeoutMs: commandMs });
  }

  /** The same, for lines that must succeed. Returns their output. */
  async run(lines: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(lines);
    if (code === 0) return stdout.trim();
    const journal = await this.attempt('journalctl -n 40 --no-hostname | cut -c -400');
    throw new Error(`${lines}\nexit code ${code}\n${stdout}${stderr}\n${journal.stdout}`);
  }

  /** Returns the output of the first run that succeeds. */
  async until(lines: string): Promise<string> {
    const { output } = await waitUntil(async () => ({ output: await this.run(lines) }), { every: 200, what: lines });
    return output;
  }

  async reboot(): Promise<void> {
    const readPid = (): Promise<string> => readFile(join(this.#folder, 'pid'), 'utf8').catch(() => '');
    const former = await readPid();
    await this.attempt('systemctl reboot');
    // No command may enter the host meanwhile. The shutdown stops all processes, and `nsenter` then stops itself for good.
    await waitUntil(async () => ![former, ''].includes(await readPid()), { what: 'the host to shut down' });
    await this.#booted();
  }

  #booted(): Promise<string> {
    return this.until('[[ $(systemctl is-system-running) =~ running|degraded ]]');
  }

  /** Sends 100 requests a second to `url` while `act` runs, and expects that all succeed, and that each session goes on. */
  async underLoad(url: string, act: () => Promise<unknown>): Promise<void> {
    const load = this.run(`NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt node /srv/load.mjs ${url} /run/load`);
    // Its failure is reported below, unless `act` fails first.
    load.catch(() => {});
    try {
      await this.until('test -e /run/load');
      await act();
    } finally {
      await this.run('rm -f /run/load');
    }
    const { requests, failures, slowestMs } = JSON.parse(await load);
    process.stdout.write(
      `${requests} requests to ${url}, ${failures.length} failed, the slowest took ${slowestMs} ms\n`,
    );
    expect(failures.slice(0, 5)).toEqual([]);
    expect(requests).toBeGreaterThan(0);
  }
}
