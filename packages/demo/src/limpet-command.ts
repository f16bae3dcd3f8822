import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const limpetBin = fileURLToPath(new URL('./bin/limpet.js', import.meta.resolve('limpet/package.json')));

export const commandMs = 90_000;

/** The fields of `limpet kill --json` that the tour and the load print. */
export interface KillReport {
  readonly node: string;
  /** When the death was proven, in milliseconds since the epoch. */
  readonly at: number;
  readonly sessions: number | null;
  readonly took: Readonly<Record<string, number>>;
  readonly detectedMs: number | null;
  readonly publishedMs: number;
  readonly copiesAfterMs: number | null;
  readonly backAfterMs: number | null;
}

export interface NodeList {
  readonly nodes: readonly { readonly id: string; readonly pid: number | null }[];
}

/** Runs `limpet <words> --json` on the cluster of `runDir`. Rejects with the command's message if it fails. */
export function runLimpet<T>(runDir: string, ...words: readonly string[]): Promise<T> {
  return new Promise((resolve, reject) => {
    const args = [limpetBin, ...words, '--json', '--run-dir', runDir];
    execFile(process.execPath, args, { timeout: commandMs }, (error, stdout, stderr) => {
      if (error === null) return resolve(JSON.parse(stdout));
      const message = stdout.startsWith('{"error"') ? JSON.parse(stdout).error.message : stdout + stderr;
      reject(new Error(`limpet ${words.join(' ')} failed: ${message}`));
    });
  });
}
