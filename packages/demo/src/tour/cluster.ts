import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { limpetBin, type NodeList, runLimpet } from '../limpet-command.ts';

const app = fileURLToPath(new URL('../app.js', import.meta.url));
const readyMs = 60_000;

/** Runs the demo app on four nodes, using only the public commands. */
export class TourCluster {
  readonly #folder = mkdtempSync(join(tmpdir(), 'limpet-tour-'));
  readonly #output: string[] = [];
  #supervisor: ChildProcess | null = null;
  url = '';

  /** Resolves when the cluster serves; otherwise rejects with its output. */
  async open(): Promise<void> {
    const args = ['start', app, '--nodes', '4', '--port', '0', '--admin-port', '0', '--log', 'json'];
    const child = spawn(process.execPath, [limpetBin, ...args, '--run-dir', this.#folder], {
      // Ctrl-C must reach only the tour, which then stops the cluster.
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#supervisor = child;
    this.url = await new Promise<string>((resolve, reject) => {
      const fail = (why: string): void => reject(new Error(`${why}:\n${this.#output.slice(-20).join('\n')}`));
      const timer = setTimeout(() => fail(`the cluster was not ready within ${readyMs / 1_000} s`), readyMs);
      child.once('exit', () => fail('the cluster did not start'));
      createInterface({ input: child.stdout }).on('line', (line) => {
        this.#output.push(line);
        if (this.#output.length > 200) this.#output.shift();
        const { event, url } = line.startsWith('{') ? JSON.parse(line) : {};
        if (event !== 'ready') return;
        clearTimeout(timer);
        resolve(url);
      });
    });
  }

  /** Runs `limpet <words> --json` on this cluster. Rejects with the output if it fails. */
  command<T>(...words: readonly string[]): Promise<T> {
    return runLimpet(this.#folder, ...words);
  }

  async pidOf(node: string): Promise<number> {
    const { nodes } = await this.command<NodeList>('status');
    const pid = nodes.find(({ id }) => id === node)?.pid;
    if (!pid) throw new Error(`${node} has no process`);
    return pid;
  }

  /** Ends every process and removes the run directory. */
  async close(): Promise<void> {
    const child = this.#supervisor;
    this.#supervisor = null;
    if (child !== null && child.exitCode === null && child.signalCode === null) {
      const ended = new Promise((resolve) => child.once('exit', resolve));
      child.kill('SIGTERM');
      await ended;
    }
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
