import type { Process } from './process.ts';

/** One loop of a process: it runs one event at a time, and none while it or its process is held up. */
export class Thread {
  readonly name: string;
  readonly process: Process;
  /** Runs code of the product that awaits: what that resolves runs before the next event. */
  readonly awaits: boolean;
  #blocks = 0;
  /** What has arrived while it could not run: a socket's buffer, timers that are due. */
  readonly backlog: ScheduledEvent[] = [];

  constructor(name: string, process: Process, awaits: boolean) {
    this.name = name;
    this.process = process;
    this.awaits = awaits;
    process.threads.push(this);
  }

  get isHeldUp(): boolean {
    return this.#blocks > 0 || this.process.isStopped;
  }

  /** Something in its loop does not return. May overlap: each is taken back by `unblock`. */
  block(): void {
    this.#blocks += 1;
  }

  unblock(): void {
    this.#blocks -= 1;
  }
}

/** Something that will happen. */
export interface ScheduledEvent {
  at: number;
  order: number;
  readonly thread: Thread | null;
  readonly run: () => void;
  /** Asked when it arrives, whether or not the thread can take it up then: false, and it is lost on the way. */
  readonly arrives: (() => boolean) | null;
  isOff: boolean;
}

const resolved = Promise.resolve();

/** Virtual time: a heap of happenings. The whole world runs on it, one at a time. */
export class Scheduler {
  nowMs = 0;
  /** The thread whose event is running. */
  current: Thread | null = null;
  count = 0;
  #order = 0;
  readonly #heap: ScheduledEvent[] = [];

  readonly #threw: (error: unknown) => void;

  /** `threw` gets the errors of events. */
  constructor(threw: (error: unknown) => void) {
    this.#threw = threw;
  }

  /** Until the thread's process dies. */
  every(ms: number, thread: Thread, run: () => void): void {
    const again = () => {
      this.at(ms, thread, again);
      run();
    };
    this.at(ms, thread, again);
  }

  at(delayMs: number, thread: Thread | null, run: () => void, arrives: (() => boolean) | null = null): ScheduledEvent {
    const event: ScheduledEvent = {
      at: this.nowMs + Math.max(0, delayMs),
      order: 0,
      thread,
      run,
      arrives,
      isOff: false,
    };
    this.#push(event);
    return event;
  }

  /** SIGSTOP, and SIGCONT so much later; null: nobody will ever let it go on. */
  stop(process: Process, ms: number | null): void {
    process.stop(this.nowMs);
    if (ms === null) return;
    this.at(ms, null, () => {
      process.goOn();
      for (const thread of process.threads) this.wake(thread);
    });
  }

  /** Runs when the thread, which is held up, continues: before all that has arrived meanwhile. */
  first(thread: Thread, run: () => void): void {
    thread.backlog.unshift({ at: this.nowMs, order: 0, thread, run, arrives: null, isOff: false });
  }

  /** Its loop stands still for so long. */
  block(thread: Thread, ms: number): void {
    thread.block();
    this.at(ms, null, () => {
      thread.unblock();
      this.wake(thread);
    });
  }

  /** It can run again: what has waited comes first, in its order. */
  wake(thread: Thread): void {
    if (thread.isHeldUp) return;
    const waiting = thread.backlog.splice(0);
    for (const { run, isOff } of waiting) if (!isOff) this.at(0, thread, run);
  }

  /** Runs until `isOver`, or until the virtual time; false when the time was over first. */
  run(untilMs: number, isOver: () => boolean): Promise<boolean> {
    return new Promise((resolve) => {
      // A tick that a microtask queues runs after all other microtasks, so after every continuation of the event.
      const afterContinuations = () => process.nextTick(step);
      const step = (): void => {
        for (this.current = null; !isOver(); this.current = null) {
          const next = this.#take(untilMs);
          if (next === null) break;
          this.count += 1;
          this.current = next.thread;
          try {
            next.run();
          } catch (error) {
            this.#threw(error);
          }
          if (next.thread?.awaits) return void resolved.then(afterContinuations);
        }
        resolve(isOver());
      };
      step();
    });
  }

  /** Advances the time to the next event that can run; null when there is none up to `untilMs`. */
  #take(untilMs: number): ScheduledEvent | null {
    for (let next = this.#heap[0]; next !== undefined && next.at <= untilMs; next = this.#heap[0]) {
      this.#pop();
      if (next.isOff) continue;
      if (next.at > this.nowMs) this.nowMs = next.at;
      const { thread } = next;
      if (thread === null) return next;
      if (!thread.process.isAlive || next.arrives?.() === false) continue;
      if (!thread.isHeldUp) return next;
      thread.backlog.push(next);
    }
    this.nowMs = untilMs;
    return null;
  }

  #push(event: ScheduledEvent): void {
    this.#order += 1;
    event.order = this.#order;
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parentAt = (at - 1) >> 1;
      const parent = heap[parentAt];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[at] = parent;
      at = parentAt;
    }
    heap[at] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      let childAt = 2 * at + 1;
      let child = heap[childAt];
      if (child === undefined) break;
      const right = heap[childAt + 1];
      if (right !== undefined && isBefore(right, child)) {
        childAt += 1;
        child = right;
      }
      if (isBefore(last, child)) break;
      heap[at] = child;
      at = childAt;
    }
    heap[at] = last;
  }
}

const isBefore = (a: ScheduledEvent, b: ScheduledEvent): boolean => a.at < b.at || (a.at === b.at && a.order < b.order);
