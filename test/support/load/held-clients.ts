import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { waitUntil } from '../wait-until.ts';

/** Idle and slow connections, by kind: see fixtures/held-clients.mjs. */
export interface HeldKinds {
  readonly idle?: number;
  readonly silent?: number;
  readonly heads?: number;
  readonly bodies?: number;
  readonly readers?: number;
}

type HeldCounts = { readonly [key: string]: number };

/** A process that holds many connections to a port. */
export class HeldClients {
  /** Counts open and closed connections by kind, and responses as `heads 408`. A client that does not read cannot detect a close. */
  open: HeldCounts = {};
  cut: HeldCounts = {};
  statuses: HeldCounts = {};
  #isHeld = false;
  #answered: number | null = null;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;

  constructor(url: string, kinds: HeldKinds) {
    const program = new URL('../../fixtures/held-clients.mjs', import.meta.url);
    const port = Number(new URL(url).port);
    this.#child = fork(program, [JSON.stringify({ port, ...kinds })], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    this.#ended = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.on(
      'message',
      (message: { open?: HeldCounts; cut?: HeldCounts; statuses?: HeldCounts; held?: true; answered?: number }) => {
        if (message.held) this.#isHeld = true;
        if (message.answered !== undefined) this.#answered = message.answered;
        this.open = message.open ?? this.open;
        this.cut = message.cut ?? this.cut;
        this.statuses = message.statuses ?? this.statuses;
      },
    );
  }

  /** Waits for as long as more connections are opened. */
  async held(): Promise<void> {
    const progress = () => JSON.stringify([this.open, this.cut]);
    while (!this.#isHeld) {
      const before = progress();
      await waitUntil(() => this.#isHeld || progress() !== before, { what: 'another connection' });
    }
  }

  /** Sends a request on every idle connection, and returns the number of 200 responses. */
  async askIdle(): Promise<number> {
    this.#answered = null;
    this.#child.send('ask');
    await waitUntil(() => this.#answered !== null, { what: 'the idle connections are answered' });
    return this.#answered ?? 0;
  }

  async end(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#ended;
  }
}

/** How many files a process started from here may open. */
export const openFilesMax = (): number =>
  Number(/^Max open files\s+([0-9]+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? 0);
