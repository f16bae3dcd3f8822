import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, inject } from 'vitest';
import { type CommandResult, runCommand } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { defaultSuite, hostScript, imageOf, runOnMachine, shopManifest } from './prepare.ts';

const commandMs = 10 * 60_000;

export const debian13 = 'trixie';

interface HostLoad {
  readonly requests: number;
  readonly failures: readonly string[];
  readonly slowestMs: number;
}

/** A booted Debian without a network. `/srv/shop` has the README's app and this Limpet's tarball, `/srv/former.tgz` is the former release. */
export class TestHost {
  readonly #folder = mkdtempSync(join(tmpdir(), 'limpet-host-'));
  #powerOff: () => Promise<unknown> = async () => {};

  /** The host has this machine's Node, and without a `suite` also its Debian. */
  async boot(suite = defaultSuite, files = inject('hostFiles')): Promise<void> {
    const folder = this.#folder;
    await runOnMachine('"$1" create . "$2"', folder, hostScript, await imageOf(suite));
    await runOnMachine('cp -r "$1/." root', folder, files);

    const child = spawn(hostScript, ['boot', folder], { stdio: ['pipe', 'ignore', 'inherit'] });
    const ended = once(child, 'exit');
    this.#powerOff = () => {
      child.stdin.end();
      return ended;
    };
    await this.#booted();
    await this.run('cp -a /srv/npm ~/.npm\napt-get install -y acl');
  }

  async remove(): Promise<void> {
    await this.#powerOff();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** Where a file of the host is on this machine. */
  pathOf(path: string): string {
    return join(this.#folder, 'root', path);
  }

  /** For `nsenter --net`, until the next reboot. */
  get networkNamespace(): string {
    return `/proc/${readFileSync(join(this.#folder, 'pid'), 'utf8').trim()}/ns/net`;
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
    return runCommand(hostScript, ['run', this.#folder, text], { timeoutMs: commandMs });
  }

  /** The same, for lines that must succeed. Returns their output. */
  async run(lines: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(lines);
    if (code === 0) return stdout.trim();
    const journal = await this.attempt('journalctl -n 40 --no-hostname | cut -c -400');
    throw new Error(`${lines}\nexit code ${code}\n${stdout}${stderr}\n${journal.stdout}`);
  }

  /** The same, for lines that must fail with this exit code. Returns their error output. */
  async refusal(lines: string, exitCode = 1): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(lines);
    expect(code, stdout + stderr).toBe(exitCode);
    return stderr;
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

  /** Sends 100 requests a second to `url` while `act` runs. A request also fails if its session has not gone on. */
  async measureLoad(url: string, act: () => Promise<unknown>): Promise<HostLoad> {
    const file = `/run/load-${new URL(url).hostname}`;
    const load = this.run(`NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt node /srv/load.mjs ${url} ${file}`);
    // Its failure is reported below, unless `act` fails first.
    load.catch(() => {});
    try {
      await this.until(`test -e ${file}`);
      await act();
    } finally {
      await this.run(`rm -f ${file}`);
    }
    return JSON.parse(await load);
  }

  /** The same, and expects that no request fails. */
  async underLoad(url: string, act: () => Promise<unknown>): Promise<void> {
    const { requests, failures, slowestMs } = await this.measureLoad(url, act);
    process.stdout.write(
      `${requests} requests to ${url}, ${failures.length} failed, the slowest took ${slowestMs} ms\n`,
    );
    expect(failures.slice(0, 5)).toEqual([]);
    expect(requests).toBeGreaterThan(0);
  }
}
