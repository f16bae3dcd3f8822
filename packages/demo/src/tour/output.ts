import { styleText } from 'node:util';
import { print, showProgress } from '../terminal.ts';

/** Reading pause between chapters, on a terminal only. */
const pauseMs = 1_200;
/** After this much silence, a terminal shows how long the tour has been waiting. */
const waitingMs = 1_500;
const nameWidth = 30;
const valueWidth = 10;

/** Prints the tour as plain lines that also suit a pipe, and counts failed claims. */
export class TourOutput {
  readonly #isTerminal = process.stdout.isTTY === true;
  readonly #isColoured = this.#isTerminal && !process.env.NO_COLOR && process.env.TERM !== 'dumb';
  #chapters = 0;
  #failures = 0;
  #waiting: NodeJS.Timeout | undefined;

  get failures(): number {
    return this.#failures;
  }

  async chapter(title: string): Promise<void> {
    if (this.#isTerminal && this.#chapters > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    this.#chapters += 1;
    this.line('');
    this.line(this.#paint('bold', `${this.#chapters}  ${title}`));
  }

  say(text: string): void {
    this.line(`   ${text}`);
  }

  figure(name: string, value: string, note = ''): void {
    this.line(`     ${name.padEnd(nameWidth)}${value.padStart(valueWidth)}   ${note}`.trimEnd());
  }

  /** Prints a checked claim. `found` describes the actual state if the claim fails. */
  claim(holds: boolean, text: string, found = ''): void {
    if (holds) {
      this.line(`   ${this.#paint('green', '✓')} ${text}`);
      return;
    }
    this.#failures += 1;
    this.line(`   ${this.#paint('red', `✗ NOT SO: ${text}`)}${found === '' ? '' : ` (${found})`}`);
  }

  line(text: string): void {
    print(text);
    clearInterval(this.#waiting);
    const since = performance.now();
    this.#waiting = setInterval(() => showProgress(`   … ${time(performance.now() - since)}`), waitingMs).unref();
  }

  close(): void {
    clearInterval(this.#waiting);
  }

  #paint(style: Parameters<typeof styleText>[0], text: string): string {
    return this.#isColoured ? styleText(style, text) : text;
  }
}

/** `3.1 ms`, `855 ms`, `2.4 s`; a dash for what was not measured. */
export function time(ms: number | null): string {
  if (ms === null) return '-';
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}
