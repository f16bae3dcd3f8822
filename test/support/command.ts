import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hangMs } from './wait-until.ts';

const limpetBin = fileURLToPath(new URL('../../packages/limpet/bin/limpet.js', import.meta.url));

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly folder?: string;
  readonly env?: { readonly [name: string]: string };
  readonly timeoutMs?: number;
}

/** The environment of a command that reaches the npm registry: the CA certificates that `vitest.config.ts` withholds from the others. */
export const registryEnv = {
  // A benchmark runs without Vitest, and still has the variable itself.
  NODE_EXTRA_CA_CERTS: process.env['LIMPET_TEST_REGISTRY_CA_CERTS'] ?? process.env['NODE_EXTRA_CA_CERTS'] ?? '',
};

/** Runs any program to its end. Never rejects for an exit code. */
export function runCommand(
  file: string,
  args: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(file, args, {
      cwd: options.folder,
      env: { ...process.env, ...options.env },
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: options.timeoutMs ?? hangMs,
      killSignal: 'SIGKILL',
    });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, stdout, stderr }));
  });
}

/** Runs a `limpet` command to its end. */
export const runLimpet = (args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> =>
  runCommand(process.execPath, [limpetBin, ...args], options);
