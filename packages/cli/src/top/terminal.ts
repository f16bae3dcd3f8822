import { writeSync } from 'node:fs';

/** Hides the cursor and switches to the alternate screen, which preserves the terminal's contents. */
const enter = '\x1b[?1049h\x1b[?25l';
const leave = '\x1b[?25h\x1b[?1049l';
const home = '\x1b[H';
const clearRight = '\x1b[K';

/** Matches an escape sequence, such as an arrow key, or one character. */
const keyPattern = new RegExp(`${'\x1b'}\\[[0-9;]*[A-Za-z~]|.`, 'gsu');

const signals = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 } as const;

/** Takes over the terminal, and restores it when the process exits. */
export class Terminal {
  #isOpen = false;

  open(on: { key(key: string): void; resized(): void }): void {
    this.#isOpen = true;
    process.stdout.write(enter);
    process.stdin.setRawMode(true).setEncoding('utf8');
    process.stdin.on('data', (text: string) => {
      // A held key can deliver several presses in one chunk.
      for (const [key] of text.matchAll(keyPattern)) on.key(key);
    });
    process.stdout.on('resize', on.resized);
    process.once('exit', () => this.close());
    // Leave the alternate screen before Node prints the error, or the error would vanish with it.
    process.once('uncaughtExceptionMonitor', () => this.close());
    for (const [name, number] of Object.entries(signals)) process.once(name, () => process.exit(128 + number));
  }

  get columns(): number {
    return process.stdout.columns;
  }

  get rows(): number {
    return process.stdout.rows;
  }

  /** Overwrites the previous frame without clearing it, to avoid flicker. The lines must fill the terminal's rows and fit its width. */
  draw(lines: readonly string[]): void {
    // Clearing after a full line would erase its last character.
    if (this.#isOpen) process.stdout.write(home + lines.map((line) => clearRight + line).join('\r\n'));
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    try {
      process.stdin.setRawMode(false).pause();
      // The write is synchronous, because asynchronous writes do not finish after `exit`.
      writeSync(1, leave);
    } catch {
      // The terminal is gone: nothing to restore.
    }
  }
}
