import type { RequestId, RequestLogEntry } from '@limpet/core';

/** How many requests one session's log remembers. */
export const logEntriesMax = 256;
/** How many entries keep their response, which may have 64 KiB. */
export const logResponsesMax = 8;
/** How long a request is remembered: well above twice the longest deadline, in milliseconds. */
const logEntryMs = 60_000;

/** The request log of one session: which requests it has seen committed, oldest first. */
export class MemoryLog {
  readonly #entries = new Map<RequestId, RequestLogEntry>();
  #responses = 0;

  get(request: RequestId): RequestLogEntry | null {
    return this.#entries.get(request) ?? null;
  }

  committed(request: RequestId, version: number, response: Uint8Array | null, at: number): void {
    const known = this.#entries.get(request);
    const commits = (known?.commits ?? 0) + 1;
    this.#put({ request, state: 'committed', version, commits, answer: response ?? known?.answer ?? null, at });
  }

  carried(request: RequestId, version: number, at: number): void {
    if (this.#entries.get(request)?.state === 'committed') return;
    this.#put({ request, state: 'carried', version, commits: 0, answer: null, at });
  }

  delivered(request: RequestId): void {
    const entry = this.#entries.get(request);
    if (entry === undefined || entry.answer === null) return;
    this.#responses -= 1;
    this.#entries.set(request, { ...entry, answer: null });
  }

  /** Copies an entry into a replaced session's log, so that a retry with the old id finds it. */
  take(entry: RequestLogEntry): void {
    this.#put(entry);
  }

  #put(entry: RequestLogEntry): void {
    if (this.#entries.get(entry.request)?.answer) this.#responses -= 1;
    this.#entries.delete(entry.request);
    this.#entries.set(entry.request, entry);
    if (entry.answer !== null) this.#responses += 1;
    this.#dropOld(entry.at);
  }

  #dropOld(now: number): void {
    for (const entry of this.#entries.values()) {
      if (this.#entries.size <= logEntriesMax && now - entry.at < logEntryMs) break;
      if (entry.answer !== null) this.#responses -= 1;
      this.#entries.delete(entry.request);
    }
    if (this.#responses <= logResponsesMax) return;
    for (const entry of this.#entries.values()) {
      if (this.#responses <= logResponsesMax) return;
      this.delivered(entry.request);
    }
  }
}
