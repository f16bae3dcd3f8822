interface TraceLine {
  readonly atMs: number;
  readonly who: string;
  readonly what: string | (() => string);
}

const format = ({ atMs, who, what }: TraceLine): string =>
  `${atMs.toFixed(3).padStart(10)} ${who.padEnd(10)} ${typeof what === 'string' ? what : what()}`;

/** What happened, as text. Kept whole only when asked for: a seed makes tens of thousands of lines. */
export class Trace {
  readonly #clock: () => number;
  readonly #keepsAll: boolean;
  #lines: TraceLine[] = [];
  readonly views: string[] = [];

  constructor(clock: () => number, keepsAll: boolean) {
    this.#clock = clock;
    this.#keepsAll = keepsAll;
  }

  /** A function is asked only when the line is read: most never are. It must not look at what changes. */
  line(who: string, what: string | (() => string)): void {
    this.#lines.push({ atMs: this.#clock(), who, what });
    if (!this.#keepsAll && this.#lines.length > 2 * lastLines) this.#lines = this.#lines.slice(-lastLines);
  }

  view(text: string): void {
    this.views.push(`${this.#clock().toFixed(3).padStart(10)} ${text}`);
    this.line('supervisor', `publishes view ${text}`);
  }

  /** Removes the lines so far, and gives them without their times. */
  take(): readonly string[] {
    return this.#lines.splice(0).map((line) => format(line).slice(11));
  }

  get last(): readonly string[] {
    return this.#lines.slice(-lastLines).map(format);
  }

  get all(): readonly string[] {
    return this.#lines.map(format);
  }
}

/** Printed with a failure. */
const lastLines = 200;
