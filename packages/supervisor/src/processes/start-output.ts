/** Whether a line says where a worker listens. It is in the worker's output file and status, and not repeated in the log for each node. */
export const isForFileOnly = (line: string): boolean =>
  line.startsWith('limpet: port ') && line.endsWith(' in this worker');

/** Lines held back per start. */
const bufferedLinesMax = 500;
/** A longer line is shown at once and not kept, because 500 of them could exhaust the memory. */
const lineCharactersMax = 8 * 1024;
/** How long lines are held back. It counts from the first line, because the time until then depends on the machine. */
const holdMs = 3_000;
/** Different failures remembered. */
const shownMax = 200;

/**
 * Deduplicates startup errors, so that four nodes that fail five times show the error once. A worker's output is held back briefly until it
 * is ready, and dropped if the start fails with text that was already shown. The comparison ignores numbers (pids, times, node
 * names), and Node's own stack frames, which depend on the timing of a start.
 */
export class StartOutput {
  readonly #shown = new Set<string>();
  readonly #emit: (node: string, line: string) => void;

  constructor(emit: (node: string, line: string) => void) {
    this.#emit = emit;
  }

  /** The output of one start, until it is settled. */
  begin(node: string): BufferedOutput {
    return new BufferedOutput(
      (line) => this.#emit(node, line),
      (words) => this.#isNew(words),
    );
  }

  #isNew(words: string): boolean {
    const key = words.replace(/^ +at .*\bnode:.*\n?/gm, '').replace(/\d+/g, '#');
    if (this.#shown.has(key)) return false;
    if (this.#shown.size < shownMax) this.#shown.add(key);
    return true;
  }
}

export class BufferedOutput {
  readonly #emit: (line: string) => void;
  readonly #isNew: (words: string) => boolean;
  #timer: NodeJS.Timeout | null = null;
  #buffered: string[] | null = [];
  /** The last lines, held back or shown: where the reason of a failure is looked for. */
  readonly #last: string[] = [];

  constructor(emit: (line: string) => void, isNew: (words: string) => boolean) {
    this.#emit = emit;
    this.#isNew = isNew;
  }

  line(text: string): void {
    if (text.length <= lineCharactersMax) this.#last.push(text);
    if (this.#last.length > bufferedLinesMax) this.#last.shift();
    if (this.#buffered === null) this.#emit(text);
    else {
      this.#timer ??= setTimeout(() => this.release(), holdMs);
      this.#buffered.push(text);
    }
    if (this.#buffered?.length === bufferedLinesMax || text.length > lineCharactersMax) this.release();
  }

  /** The worker is ready, or slow: what it writes is shown as it comes. */
  release(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    const lines = this.#buffered ?? [];
    this.#buffered = null;
    for (const line of lines) this.#emit(line);
  }

  /** The start has failed: shows what is held back unless it has been shown before. */
  fail(): void {
    const words = (this.#buffered ?? []).join('\n');
    if (words.trim() !== '' && !this.#isNew(words)) this.#buffered = null;
    this.release();
  }

  get lastLines(): readonly string[] {
    return this.#last;
  }

  /** The line that says what went wrong, null when none looks like it. */
  reason(): string | null {
    return findErrorLine(this.#last);
  }
}

/** The first line of a process's output that looks like an error, or null. */
export const findErrorLine = (lines: readonly string[]): string | null =>
  lines
    .find((text) => errorPattern.test(text))
    ?.trim()
    .slice(0, reasonCharactersMax) ?? null;

const reasonCharactersMax = 300;
/** `Error: …`, `TypeError [CODE]: …` as Node prints an uncaught one, or `LIMPET_…: …` as the preload does. */
const errorPattern = /^(?:Uncaught )?(?:[\w.]*(?:Error|Exception)(?: \[\w+\])?|LIMPET_\w+): \S/;
