import type { ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import type { Happening } from '../../base/api-types.ts';
import type { Audience } from '../../base/events.ts';
import type { Snapshot } from '../status.ts';
import type { TimelineRecorder } from '../timeline.ts';

const clientsMax = 50;
const snapshotEveryMs = 500;
/** Events within this time, such as those of a death, cause only one extra snapshot. */
const gatherMs = 30;
/** A client with more buffered bytes is disconnected. It reconnects and gets the events that it missed. */
const waitingBytesMax = 1_048_576;
/** A client that reads nothing for this long is disconnected too. */
const stalledMsMax = 15_000;

interface StreamClient {
  readonly res: ServerResponse;
  readonly audience: Audience;
  /** On the monotonic clock; null: it reads. */
  stalledSince: number | null;
}

/** GET /api/events: snapshots and timeline events as server-sent events (HTML, 9.2). Without clients, nothing is computed. */
export class EventStream {
  readonly #timeline: TimelineRecorder;
  readonly #snapshot: (audience: Audience) => Snapshot;
  readonly #clients = new Set<StreamClient>();
  #timer: NodeJS.Timeout | null = null;
  #soon: NodeJS.Timeout | null = null;
  #unwatch: () => void = () => {};

  constructor(timeline: TimelineRecorder, snapshot: (audience: Audience) => Snapshot) {
    this.#timeline = timeline;
    this.#snapshot = snapshot;
  }

  /** `after`: the last event that the client knows; null: it wants new ones only. Throws LIMPET_ADMIN_BUSY. */
  open(res: ServerResponse, after: number | null, audience: Audience): void {
    if (this.#clients.size >= clientsMax) throw new LimpetError('LIMPET_ADMIN_BUSY', { max: clientsMax });
    const client: StreamClient = { res, audience, stalledSince: null };
    res.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8' });
    res.on('drain', () => {
      client.stalledSince = null;
    });
    res.on('close', () => this.#remove(client));
    res.write('retry: 1000\n\n');
    for (const happening of after === null ? [] : this.#timeline.after(after)) this.#write(client, frameOf(happening));
    this.#clients.add(client);
    if (this.#clients.size === 1) this.#begin();
    this.#write(client, snapshotFrame(this.#snapshot(audience)));
  }

  #begin(): void {
    this.#timer = setInterval(() => this.#sendSnapshots(), snapshotEveryMs);
    this.#unwatch = this.#timeline.watch((happening) => {
      for (const client of this.#clients) this.#write(client, frameOf(happening));
      this.#soon ??= setTimeout(() => this.#sendSnapshots(), gatherMs);
    });
  }

  #remove(client: StreamClient): void {
    if (this.#clients.delete(client) && this.#clients.size === 0) this.#rest();
  }

  /** Sends a last snapshot, from which clients learn of a stop that was over before the next regular one. */
  end(): void {
    this.#sendSnapshots();
    // Unlike write(), end() flushes before the caller closes the connection.
    for (const { res } of this.#clients) res.end();
    this.#clients.clear();
    this.#rest();
  }

  #rest(): void {
    this.#unwatch();
    if (this.#timer !== null) clearInterval(this.#timer);
    if (this.#soon !== null) clearTimeout(this.#soon);
    this.#timer = null;
    this.#soon = null;
  }

  #sendSnapshots(): void {
    if (this.#soon !== null) clearTimeout(this.#soon);
    this.#soon = null;
    const frames: { [audience in Audience]?: string } = {};
    const frameFor = (audience: Audience): string => (frames[audience] ??= snapshotFrame(this.#snapshot(audience)));
    // A slow client skips snapshots, because each one is complete.
    for (const client of this.#clients) {
      if (client.stalledSince === null) this.#write(client, frameFor(client.audience));
      else if (performance.now() - client.stalledSince > stalledMsMax) client.res.destroy();
    }
  }

  #write(client: StreamClient, frame: string): void {
    if (!client.res.write(frame)) client.stalledSince ??= performance.now();
    if (client.res.writableLength > waitingBytesMax) client.res.destroy();
  }
}

const snapshotFrame = (snapshot: Snapshot): string => `event: snapshot\ndata: ${JSON.stringify(snapshot)}\n\n`;

const frameOf = (happening: Happening): string =>
  `id: ${happening.id}\nevent: happening\ndata: ${JSON.stringify(happening)}\n\n`;
