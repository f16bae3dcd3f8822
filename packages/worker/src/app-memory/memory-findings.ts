import type { MemoryFinding } from '@limpet/core';

/** Collects what this worker's app keeps in its process, beside its sessions. */
export class MemoryFindings {
  /** Subjects are fixed texts, so their number is bounded. */
  readonly #found = new Map<string, MemoryFinding>();
  #changed: () => void = () => {};

  get current(): readonly MemoryFinding[] {
    return [...this.#found.values()];
  }

  onChange(changed: () => void): void {
    this.#changed = changed;
  }

  /** Keeps the first finding of each subject. */
  add(subject: string, finding: MemoryFinding): void {
    if (this.#found.has(subject)) return;
    this.#found.set(subject, { ...finding, text: `${subject}: ${finding.text}` });
    this.#changed();
  }
}
