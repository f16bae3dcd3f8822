import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Ask, clientCommand, connect, usageError } from '@limpet/cli-base/line/command';
import type { Screen } from '@limpet/cli-base/terminal/screen';
import { count } from '@limpet/cli-base/terminal/units';
import { messageOf, withHappening } from '@limpet/core';
import type { Happening, Snapshot, Status } from '@limpet/supervisor';
import { explainUncounted } from '../output/format-sessions.ts';
import { adviseForService } from '../steps/sleep.ts';
import { formatTop } from '../top/frame.ts';
import { Terminal } from '../top/terminal.ts';

/** Delay between attempts to reconnect. */
const againMs = 500;
/** Enough events to fill a tall terminal. */
const eventsMax = 200;

export const top = clientCommand({
  name: 'top',
  usage: 'top [options]',
  summary: 'shows the nodes live, with keys to kill, pause, drain or restart them',
  about:
    'Shows nodes, sessions, requests and events live. Select a node with the arrow keys; each action asks for confirmation. q quits and leaves the cluster running.',
  flags: [],
  examples: [
    ['limpet top', 'the cluster started in this folder'],
    ['limpet top --run-dir /var/lib/shop/limpet', 'another one'],
  ],
  async run(call) {
    const ask = await connect(call);
    const first = await ask('status', null);
    if (!process.stdin.isTTY || !process.stdout.isTTY)
      throw usageError('limpet top needs a terminal; limpet status --json is for programs');
    call.screen.progress(null);
    await new Top(ask, first, call.screen).run();
    return 0;
  },
});

/** What a key does to the chosen node once it is confirmed. */
interface KeyAction {
  readonly question: 'kill' | 'pause' | 'resume' | 'drain' | 'undrain' | 'restart';
  readonly words: string;
}

class Top {
  readonly #ask: Ask;
  readonly #screen: Screen;
  readonly #terminal = new Terminal();
  readonly #over = new AbortController();
  #status: Status;
  #figures: Snapshot['nodes'] = {};
  #happenings: readonly Happening[] = [];
  #chosen: string;
  #asked: KeyAction | null = null;
  #notice: string | null = null;

  constructor(ask: Ask, first: Status, screen: Screen) {
    this.#ask = ask;
    this.#status = first;
    this.#screen = screen;
    this.#chosen = first.nodes[0]?.id ?? '';
  }

  /** Resolves when the user quits. */
  async run(): Promise<void> {
    const { signal } = this.#over;
    this.#terminal.open({ key: (key) => this.#press(key), resized: () => this.#draw() });
    this.#draw();
    while (!signal.aborted) {
      const last = this.#happenings.at(-1)?.id ?? 0;
      try {
        await subscribeToEvents(this.#status.admin.url, last, this, signal);
      } catch (error) {
        await this.#findAgain(error);
      }
    }
    this.#terminal.close();
  }

  /** Looks up the admin URL again, because a new supervisor may use another port. */
  async #findAgain(error: unknown): Promise<void> {
    this.#notice = messageOf(error);
    try {
      this.#status = await this.#ask('status', null);
    } catch (why) {
      adviseForService(why);
      this.#notice = messageOf(why);
    }
    this.#draw();
    await sleep(againMs, undefined, { signal: this.#over.signal }).catch(() => {});
  }

  snapshot({ status, nodes }: Snapshot): void {
    this.#status = status;
    this.#figures = nodes;
    if (!status.nodes.some(({ id }) => id === this.#chosen)) this.#chosen = status.nodes[0]?.id ?? '';
    this.#draw();
  }

  happening(happening: Happening): void {
    this.#happenings = withHappening(this.#happenings, happening).slice(-eventsMax);
  }

  #draw(): void {
    const { columns, rows } = this.#terminal;
    const notice = this.#asked === null ? this.#notice : `${this.#asked.words}   y / n`;
    const [status, figures, happenings, chosen] = [this.#status, this.#figures, this.#happenings, this.#chosen];
    const state = { status, figures, happenings, chosen, notice };
    this.#terminal.draw(formatTop(state, columns, rows, this.#screen.paint));
  }

  #press(key: string): void {
    const asked = this.#asked;
    this.#asked = null;
    this.#notice = null;
    // In raw mode Ctrl-C arrives as a key, not as a signal.
    if (key === 'q' || key === '\x03') {
      this.#over.abort();
      return;
    }
    if (asked !== null) {
      if (key === 'y') void this.#perform(asked);
    } else if (key === '\x1b[A' || key === '\x1b[B') this.#move(key === '\x1b[A' ? -1 : 1);
    else this.#asked = this.#actionOf(key);
    this.#draw();
  }

  #move(by: number): void {
    const ids = this.#status.nodes.map(({ id }) => id);
    const at = ids.indexOf(this.#chosen) + by;
    this.#chosen = ids[Math.min(ids.length - 1, Math.max(0, at))] ?? this.#chosen;
  }

  #actionOf(key: string): KeyAction | null {
    const node = this.#status.nodes.find(({ id }) => id === this.#chosen);
    if (node === undefined) return null;
    const { id, paused, mode, sessions } = node;
    const held = explainUncounted(this.#status) === null ? count(sessions.primary, 'session') : 'users';
    switch (key) {
      case 'k':
        return { question: 'kill', words: `kill -9 ${id}? It has ${held}.` };
      case 'p':
        return paused
          ? { question: 'resume', words: `resume ${id}?` }
          : { question: 'pause', words: `pause ${id}? Its ${held} wait until it is resumed or killed as hung.` };
      case 'd':
        return mode === 'drain'
          ? { question: 'undrain', words: `return ${id} to service?` }
          : { question: 'drain', words: `drain ${id}? Its ${held} are handed over, then it exits.` };
      case 'r':
        return { question: 'restart', words: `restart ${id}? Its ${held} are handed over first.` };
      default:
        return null;
    }
  }

  async #perform({ question }: KeyAction): Promise<void> {
    try {
      await this.#ask(question, { node: this.#chosen });
    } catch (error) {
      this.#notice = messageOf(error);
      this.#draw();
    }
  }
}

export interface LiveEvents {
  snapshot(snapshot: Snapshot): void;
  happening(happening: Happening): void;
}

/** The admin port sends snapshots twice a second, so this much silence means that it is gone. */
const silenceMs = 5_000;

/** Follows the admin port's events after the id `after`. Resolves when `signal` is aborted, and rejects if the connection is lost. */
export function subscribeToEvents(adminUrl: string, after: number, on: LiveEvents, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => (signal.aborted ? resolve() : reject(error));
    const headers = { accept: 'text/event-stream', 'last-event-id': String(after) };
    const request = get(new URL('/api/events', adminUrl), { headers, signal, agent: false }, (response) => {
      if (response.statusCode !== 200) request.destroy(new Error(`the admin port answers ${response.statusCode}`));
      let text = '';
      response.setEncoding('utf8').on('data', (piece: string) => {
        const frames = (text + piece).split('\n\n');
        text = frames.pop() ?? '';
        for (const frame of frames) dispatch(frame, on);
      });
      response.on('error', fail);
      response.on('end', () => fail(new Error('the admin port has closed the connection')));
    });
    request.setTimeout(silenceMs, () => request.destroy(new Error('the admin port is silent')));
    request.on('error', fail);
  });
}

function dispatch(frame: string, on: LiveEvents): void {
  const [, kind] = /^event: (.*)$/m.exec(frame) ?? [];
  const [, data] = /^data: (.*)$/m.exec(frame) ?? [];
  if (data === undefined) return;
  if (kind === 'snapshot') on.snapshot(JSON.parse(data));
  else if (kind === 'happening') on.happening(JSON.parse(data));
}
