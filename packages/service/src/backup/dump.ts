import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { formatAge } from '@limpet/cli-base/terminal/units';
import { ShellCommand } from '@limpet/system';
import { statOf } from '../machine/changes.ts';
import { listFiles } from '../releases/release-record.ts';

/* Runs the command of `--before-backup`. Call it as the service's user. */

export interface DumpRequest {
  readonly line: string;
  /** The words and the variables that start the service's `limpet run`. */
  readonly run: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly limitMs: number;
}

const dumpVariable = 'DUMP_DIR';

const killMs = 10_000;
const errorCharsMax = 2_000;

/** Returns what has gone wrong, or null. `folder` is then empty, because half a dump looks like a whole one. */
export async function runDump(
  { line, run, env, limitMs }: DumpRequest,
  folder: string,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<string | null> {
  const script = formatCommand(['env', `${dumpVariable}=${folder}`, '/bin/sh', '-c', line]);
  // Standard output may be a dump that has missed its file, which must not fill the journal.
  const command = new ShellCommand(`exec ${formatCommand([...run, '--', script])}`, {
    cwd: '/',
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let errors = '';
  command.shell.stderr?.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-errorCharsMax);
  });
  const exit = await Promise.race([command.exited, sleep(limitMs, null, { signal, ref: false }).catch(() => null)]);
  await command.end('SIGTERM', killMs);
  const hasDump = listFiles(folder).some((path) => statOf(join(folder, path))?.size);
  if (exit?.code === 0 && hasDump) return null;
  for (const one of errors.split('\n').filter(Boolean)) say(`  ${one}`);
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true, force: true });
  if (exit === null) return `--before-backup was stopped after ${formatAge(limitMs)}`;
  return exit.code === 0
    ? `--before-backup has written no dump into $${dumpVariable}`
    : `--before-backup has exited with ${exit.code}`;
}
