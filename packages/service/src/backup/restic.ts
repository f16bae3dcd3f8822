import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt } from '@limpet/core';
import { accountOf, serviceError, systemPath, tryProgram } from '../machine/machine.ts';
import { backupName } from '../records/last-backup.ts';

/*
 * Runs restic, from 0.14 on. That version exits with 1 for every fatal error, and leaves the causes out of its JSON. So failures are told
 * apart by restic's text, which has not changed since.
 */

/** What opens a repository. restic gets all of it as variables, because every user can read a command line. */
export interface RepositoryAccess {
  readonly repository: string;
  /** `RESTIC_PASSWORD`, and the credentials of the storage. */
  readonly variables: Readonly<Record<string, string>>;
}

interface ResticResult {
  /** Null after a signal. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** For a server that writes to the repository. Its restic has no terminal and no SSH agent, as under the timer. */
interface Writer {
  readonly serverId: string;
  readonly signal?: AbortSignal;
}

/** Longer than restic's own retries of a request. */
const stallMinutes = 30;
/** A lock of another machine is stale after 30 minutes. */
const lockWaitMs = 35 * 60_000;
const lockPollMs = 10_000;
const errorLinesMax = 6;
const retryPattern = /returned error, retrying after \S+: (.*)/;
/** A shorter one would only garble the text. */
const secretCharsMin = 4;

/** With `--json`, a later restic wraps its last words. */
const unwrapErrors = (stderr: string): string =>
  stderr.replace(/^\{"message_type":"exit_error".*$/gm, (line) =>
    attempt(() => String(JSON.parse(line).message), line),
  );

export const hasWrongPassword = ({ stderr }: ResticResult): boolean => stderr.includes('wrong password or no key');

const isLocked = ({ code, stderr }: ResticResult): boolean =>
  code !== 0 && code !== 3 && stderr.includes('repository is already locked');

export function assertRestic(): void {
  if (!tryProgram(['restic', 'version']).isOk)
    throw serviceError('backups need restic: install it, for example with apt-get install restic');
}

/** The repository without the password that its URL may have. */
export const nameOfRepository = (repository: string): string => repository.replace(/(\/\/[^/:@]*):[^/]*@/, '$1:***@');

export class Restic {
  readonly name: string;
  readonly #access: RepositoryAccess;
  readonly #say: (line: string) => void;
  readonly #writer: Writer | undefined;

  /** Without `writer`, it takes no lock, and ssh may ask questions. */
  constructor(access: RepositoryAccess, say: (line: string) => void, writer?: Writer) {
    this.#say = say;
    [this.name, this.#access, this.#writer] = [nameOfRepository(access.repository), access, writer];
  }

  /** `prepare` has lines for the shell, which a writer runs first, in its own mount namespace. */
  async attempt(args: readonly string[], prepare: readonly string[] = []): Promise<ResticResult> {
    const writer = this.#writer;
    writer?.signal?.throwIfAborted();
    // restic takes a lock for stale if it has this host's name and no process here has its pid. Host names repeat, and server ids do not.
    const script = [formatCommand(['hostname', `limpet-${writer?.serverId}`]), ...prepare, 'exec "$@"'].join('\n');
    const words = writer
      ? ['unshare', '--uts', '--mount', 'sh', '-ec', script, '-', 'restic']
      : ['restic', '--no-lock'];
    // At SIGINT, restic removes its lock. It gets that signal even if this process is killed.
    const child = spawn('setpriv', ['--pdeathsig', 'INT', ...words, ...args], {
      cwd: '/',
      env: this.#variables,
      detached: writer !== undefined,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const output = { stdout: '', stderr: '' };
    const interrupt = (): void => {
      child.kill('SIGINT');
      setTimeout(() => child.kill('SIGKILL'), lockPollMs).unref();
    };
    const stall = setTimeout(() => {
      if (writer === undefined) return;
      output.stderr += `\nFatal: restic has made no progress for ${stallMinutes} minutes\n`;
      interrupt();
    }, stallMinutes * 60_000);
    let progress: string | undefined;
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output.stdout += text;
      // Such as `[0:05] 12.00%  3 files 1.2 GiB, total 9 files 10 GiB, 0 errors ETA 0:37`.
      const now = /^\[[\d:]+\] (.*?)(?: ETA .*)?$/m.exec(text)?.[1] ?? progress;
      if (now !== progress) stall.refresh();
      progress = now;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      // restic retries for up to 15 minutes, even with wrong credentials.
      const cause = retryPattern.test(output.stderr) ? undefined : retryPattern.exec(text)?.[1];
      if (cause !== undefined)
        this.#say(`restic tries ${this.name} again after an error: ${this.#withoutSecrets(cause)}`);
      output.stderr += text;
    });
    writer?.signal?.addEventListener('abort', interrupt);
    try {
      const [code] = await once(child, 'close');
      writer?.signal?.throwIfAborted();
      return { code, ...output };
    } finally {
      clearTimeout(stall);
      writer?.signal?.removeEventListener('abort', interrupt);
    }
  }

  /** The same, but it removes the locks that killed processes have left, and with `onWait` it waits for those of others. */
  async attemptWhenFree(
    args: readonly string[],
    onWait: (() => void) | null,
    prepare?: readonly string[],
  ): Promise<ResticResult> {
    const untilMs = performance.now() + lockWaitMs;
    for (let round = 0; ; round++) {
      const result = await this.attempt(args, prepare);
      if (!isLocked(result) || performance.now() > untilMs) return result;
      if (round > 0 && onWait === null) return result;
      if (round === 1) onWait?.();
      if (round > 0) await sleep(lockPollMs, undefined, { signal: this.#writer?.signal });
      await this.attempt(['unlock']);
    }
  }

  /** Returns the output. Throws LIMPET_SERVICE. */
  async run(args: readonly string[]): Promise<string> {
    const result = await this.attempt(args);
    if (result.code !== 0) throw this.errorOf(result);
    return result.stdout;
  }

  /** The LIMPET_SERVICE error for a run that has failed. It has no secret. */
  errorOf(result: ResticResult): Error {
    const [code, stderr] = [result.code, unwrapErrors(result.stderr)];
    if (hasWrongPassword(result))
      return serviceError(`the password does not open ${this.name}: set RESTIC_PASSWORD to that repository's password`);
    // restic may add a stack, and reports each attempt. The attempts matter only if it has not come to an end.
    const all = stderr.split(/\r?\n/).filter((line) => !/^\s|^$|^[\w./-]+\.[\w.()*]+$/.test(line));
    const lines = new Set(all.filter((line) => !(retryPattern.test(line) && /^Fatal: (?!restic)/m.test(stderr))));
    const said = this.#withoutSecrets([...lines].slice(-errorLinesMax).join('\n'));
    const cause = code === null ? 'restic was killed' : this.#explain(stderr);
    return serviceError(said === '' ? cause : `${cause}. restic says:\n${said}`);
  }

  #explain(stderr: string): string {
    const { name } = this;
    if (/no space left|quota exceeded|storage ?full|insufficient storage/i.test(stderr))
      return `there is no room in ${name}, or for restic's files on this server`;
    // SFTP has no code for a full disk, and restic 0.14 does not ask for the free space.
    if (stderr.includes('SSH_FX_FAILURE')) return `there is probably no room in ${name}, which refuses to write`;
    // restic may exit before it has passed on what ssh says.
    if (stderr.includes('unable to start the sftp session'))
      return `root cannot log in to ${name}: check that root's ssh reaches that machine, and asks for neither a passphrase nor a confirmation`;
    return stderr.includes('repository is already locked') ? `${name} is locked` : `restic has failed with ${name}`;
  }

  #withoutSecrets(text: string): string {
    const { repository, variables } = this.#access;
    const secrets = Object.entries(variables).filter(([name]) => /PASS|SECRET|KEY|TOKEN|SAS|PROXY/i.test(name));
    const inUrl = /\/\/[^/:@]*:([^/]+)@/.exec(repository)?.[1] ?? [];
    return [...secrets.map(([, value]) => value), inUrl]
      .flat()
      .filter(({ length }) => length >= secretCharsMin)
      .reduce((sum, one) => sum.replaceAll(one, '***'), text);
  }

  get #variables(): NodeJS.ProcessEnv {
    const { SSH_AUTH_SOCK } = this.#writer === undefined ? process.env : {};
    return {
      PATH: systemPath,
      HOME: accountOf(0).home,
      SSH_AUTH_SOCK,
      RESTIC_CACHE_DIR: `/var/cache/${backupName}`,
      ...this.#access.variables,
      RESTIC_REPOSITORY: this.#access.repository,
      RESTIC_PROGRESS_FPS: '0.1',
    };
  }
}
