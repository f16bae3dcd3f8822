import { randomBytes } from 'node:crypto';
import { dropOldest } from '@limpet/core';
import { encodeFrame, FrameReader } from '@limpet/transport';

/** A worker that has sent nothing for `silentMs` counts as dead. That is less than the 5 s for which socket.io waits for replies. */
export const [heartbeatMs, silentMs] = [1_000, 3_000];
/** The queue limit for a store that is slow. Above it, messages are dropped. */
export const waitingBytesMax = 8 * 1024 * 1024;
/** Unanswered questions that are remembered for each peer. An app's listener may never reply. */
export const questionsMax = 10_000;

export interface Envelope {
  readonly topic: string;
  readonly message: unknown;
  /** The sender, in the messages of `links`. */
  readonly from?: string;
  /** The number of a question, also in its replies. These come back on the same connection, because there may be none the other way. */
  readonly question?: number;
}

type MachineMessage =
  /** `hello`: the sender does not know the others yet. */
  | { readonly kind: 'hello' | 'heartbeat' | 'goodbye' }
  | { readonly kind: 'message'; readonly envelope: Envelope }
  | { readonly kind: 'reply'; readonly envelope: Envelope; readonly to: string };

interface MachinePeer {
  /** Heartbeats of this worker since the peer's last message. Unlike a clock, they stand still while this worker is blocked. */
  silentBeats: number;
  /** Earlier questions did not count on this peer, so its replies to them would be too many. */
  readonly firstQuestion: number;
  /** The default replies of the questions that it has not answered. */
  readonly questions: Map<number, Envelope>;
}

export interface MachinePeersOptions {
  /** Sends to every worker of the other machines. */
  readonly append: (bytes: Buffer) => Promise<void>;
  /** `asker`: present for a question. Returns whether the topic has a listener. */
  readonly deliver: (envelope: Envelope, asker?: string) => boolean;
  readonly report: (text: string) => void;
}

/** The workers of other machines, reached through the store: at most once, and in order from each. They know each other by heartbeats. */
export class MachinePeers {
  readonly #self = randomBytes(8).toString('hex');
  readonly #options: MachinePeersOptions;
  readonly #peers = new Map<string, MachinePeer>();
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #sending: Promise<void> | null = null;
  #hasLeft = false;
  #hasSent = false;
  #lastQuestion = 0;

  constructor(options: MachinePeersOptions) {
    this.#options = options;
  }

  get connected(): number {
    return this.#peers.size;
  }

  /** Call at the start, and every `heartbeatMs`. */
  beat(): void {
    this.#queue({ kind: this.#hasSent ? 'heartbeat' : 'hello' });
    for (const [name, peer] of this.#peers) if (++peer.silentBeats > silentMs / heartbeatMs) this.#remove(name);
  }

  send(envelope: Envelope, defaultReply?: unknown): void {
    const { topic, question } = envelope;
    const isQueued = this.#queue({ kind: 'message', envelope });
    if (question === undefined) return;
    this.#lastQuestion = question;
    const reply = { topic, message: defaultReply };
    for (const { questions } of this.#peers.values()) {
      if (isQueued) questions.set(question, reply);
      else setImmediate(() => this.#options.deliver(reply));
      dropOldest(questions, questionsMax);
    }
  }

  reply(to: string, envelope: Envelope): void {
    this.#queue({ kind: 'reply', envelope, to });
  }

  /** Sends what is waiting, and spares the others the wait for a silent peer. */
  async close(): Promise<void> {
    this.#queue({ kind: 'goodbye' });
    this.#hasLeft = true;
    await this.#sending;
  }

  /** Takes what one `append` of another worker has sent. */
  receive(bytes: Buffer): void {
    let from: string | null = null;
    const broken = new FrameReader((frame) => {
      if (from === null) from = String(frame);
      else this.#onMessage(frame as MachineMessage, from);
    }).feed(bytes);
    if (broken !== null) this.#options.report(`a message from another machine is unreadable: ${broken.message}`);
  }

  #onMessage(message: MachineMessage, from: string): void {
    const peer = this.#peers.getOrInsertComputed(from, () => ({
      silentBeats: 0,
      firstQuestion: this.#lastQuestion + 1,
      questions: new Map(),
    }));
    peer.silentBeats = 0;
    if (message.kind === 'hello') this.#queue({ kind: 'heartbeat' });
    else if (message.kind === 'goodbye') this.#remove(from);
    else if (message.kind === 'message') {
      const { topic, question } = message.envelope;
      if (question === undefined) this.#options.deliver(message.envelope);
      else if (!this.#options.deliver(message.envelope, `${from} ${question} machine`))
        this.reply(from, { topic, message: undefined, question });
    } else if (message.kind === 'reply' && message.to === this.#self) {
      const { question = 0, message: value } = message.envelope;
      const reply = value === undefined ? peer.questions.get(question) : message.envelope;
      peer.questions.delete(question);
      if (reply !== undefined && question >= peer.firstQuestion) this.#options.deliver(reply);
    }
  }

  #remove(name: string): void {
    const questions = this.#peers.get(name)?.questions.values() ?? [];
    this.#peers.delete(name);
    for (const reply of questions) this.#options.deliver(reply);
  }

  /** Encodes at once, so that the caller gets the error of a value that cannot be copied, and may change it afterwards. */
  #queue(message: MachineMessage): boolean {
    if (this.#hasLeft) return false;
    if (this.#waitingBytes > waitingBytesMax) {
      this.#options.report('Redis takes messages too slowly, so the other machines miss some');
      return false;
    }
    const frame = encodeFrame(message);
    this.#waiting.push(frame);
    this.#waitingBytes += frame.byteLength;
    this.#sending ??= Promise.resolve().then(() => this.#flush());
    return true;
  }

  /** One command at a time keeps the order. A failed one is not repeated, because it may have arrived. */
  async #flush(): Promise<void> {
    while (this.#waiting.length > 0) {
      const bytes = Buffer.concat([encodeFrame(this.#self), ...this.#waiting]);
      [this.#waiting, this.#waitingBytes] = [[], 0];
      try {
        await this.#options.append(bytes);
        this.#hasSent = true;
      } catch (error) {
        this.#options.report(`the other machines miss messages: ${error}`);
      }
    }
    this.#sending = null;
  }
}
