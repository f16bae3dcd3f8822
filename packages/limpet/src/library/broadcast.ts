/**
 * Messages to every node of the cluster:
 *
 *     const unsubscribe = subscribe('prices', (sku) => cache.delete(sku));
 *     publish('prices', sku);
 */
import { AsyncResource } from 'node:async_hooks';
import { inspect } from 'node:util';
import { type Encoded, LimpetError } from '@limpet/core';
import { decode, encode, peersNow } from '@limpet/session';

/** Largest message, in bytes. A larger one would hold up those behind it. */
const bytesMax = 1024 * 1024;
/** Minimum interval between reports of failing listeners. */
const reportEveryMs = 10_000;

const topic = 'broadcast';

interface BroadcastMessage {
  readonly channel: string;
  readonly bytes: Encoded;
}

interface Subscription {
  run(message: unknown): unknown;
}

class Broadcast {
  readonly #peers = peersNow();
  readonly #channels = new Map<string, Set<Subscription>>();
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  constructor() {
    // This opens the links to other nodes, so it is needed even if the app only publishes.
    this.#peers?.receive(topic, (envelope) => this.#deliver(envelope as BroadcastMessage));
  }

  publish(channel: string, message: unknown): void {
    const bytes = encodeMessage(channel, message);
    const envelope: BroadcastMessage = { channel, bytes };
    this.#peers?.send(topic, envelope);
    // With a microtask, listeners that publish again would starve the event loop.
    if (this.#channels.has(channel)) setImmediate(() => this.#deliver(envelope));
  }

  subscribe(channel: string, run: (message: unknown) => unknown): () => void {
    const subscription = { run };
    const subscriptions = this.#channels.getOrInsert(channel, new Set()).add(subscription);
    return () => {
      subscriptions.delete(subscription);
      if (subscriptions.size === 0 && this.#channels.get(channel) === subscriptions) this.#channels.delete(channel);
    };
  }

  #deliver({ channel, bytes }: BroadcastMessage): void {
    const subscriptions = this.#channels.get(channel);
    if (subscriptions === undefined) return;
    const message = decode(bytes);
    for (const subscription of [...subscriptions])
      if (subscriptions.has(subscription)) void this.#run(channel, subscription, message);
  }

  /** Catches listener errors, because one bad message would otherwise crash all nodes. */
  async #run(channel: string, subscription: Subscription, message: unknown): Promise<void> {
    try {
      await subscription.run(message);
    } catch (error) {
      const now = performance.now();
      if (now - this.#reportedAtMs < reportEveryMs) return;
      this.#reportedAtMs = now;
      process.stderr.write(`limpet: a listener of the channel ${JSON.stringify(channel)} failed: ${inspect(error)}\n`);
    }
  }
}

function encodeMessage(channel: string, message: unknown): Encoded {
  const bytes = encodeCopyable(channel, message);
  if (bytes.byteLength <= bytesMax) return bytes;
  throw new LimpetError('LIMPET_MESSAGE_TOO_LARGE', {
    channel: JSON.stringify(channel),
    bytes: bytes.byteLength,
    bytesMax,
  });
}

function encodeCopyable(channel: string, message: unknown): Encoded {
  try {
    return encode('message', message);
  } catch (error) {
    if (!(error instanceof LimpetError) || error.detail.path === undefined) throw error;
    throw new LimpetError('LIMPET_MESSAGE_NOT_COPYABLE', { ...error.detail, channel: JSON.stringify(channel) });
  }
}

/** The instance is global because a bundler may include this module twice. */
const shared = globalThis as { [key: symbol]: Broadcast | undefined };
const key = Symbol.for('limpet.broadcast');
shared[key] ??= new Broadcast();
const broadcast = shared[key];

/**
 * Sends `message` to every listener of `channel`, on all nodes and in this process. Returns at once; listeners run later. Each
 * message arrives at most once, those of one process in their order. A node that is starting, or for which more than 8 MiB are
 * waiting, misses it. Other machines get it with `--all-machines`. Without a cluster, only this process gets it.
 *
 * `message` may be what a session attribute may be: plain data, dates, maps, sets, buffers. Throws LIMPET_MESSAGE_NOT_COPYABLE
 * for anything else and LIMPET_MESSAGE_TOO_LARGE above 1 MiB; no node gets it then.
 */
export function publish(channel: string, message: unknown): void {
  broadcast.publish(assertChannel(channel), message);
}

/**
 * Calls `listener` with every message that is published to `channel` from now on, until the returned function is called. Listeners
 * of one process get the same object: they should not change it. An error that one throws is written to stderr.
 */
export function subscribe<Message = unknown>(channel: string, listener: (message: Message) => unknown): () => void {
  if (typeof listener !== 'function') throw new TypeError('subscribe: the listener must be a function');
  // Unbound, the listener would run in the context of the publishing request, but only on that request's node.
  const run = AsyncResource.bind(listener as (message: unknown) => unknown);
  return broadcast.subscribe(assertChannel(channel), run);
}

function assertChannel(channel: string): string {
  if (typeof channel !== 'string') throw new TypeError('the name of a channel must be a string');
  return channel;
}
