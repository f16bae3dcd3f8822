import { formatAddress, type Member, type NodeId, type View } from '@limpet/core';
import type { PeerLinks, PeerListener, Peers, PeerWatcher } from '@limpet/session';
import { dial, type Link, type LinkHandlers, type LinkListener, listen, socketPath } from '@limpet/transport';
import type { ViewFeed } from '../control/control-client.ts';
import type { WorkerIdentity } from '../control/identity.ts';

/** Keeps one outgoing link to the current incarnation of each other member. */
export class DialledLinks<Link extends { close(): void }> {
  readonly #self: NodeId;
  readonly #dial: (member: Member) => Link;
  readonly #links = new Map<NodeId, Link>();
  #view: View | null = null;

  constructor(self: NodeId, dial: (member: Member) => Link) {
    this.#self = self;
    this.#dial = dial;
  }

  get byNode(): ReadonlyMap<NodeId, Link> {
    return this.#links;
  }

  applyView(view: View): void {
    for (const [node, link] of this.#links) {
      if (this.#view !== null && isSameMember(this.#view, view, node)) continue;
      this.#links.delete(node);
      link.close();
    }
    this.#view = view;
    for (const member of Object.values(view.members)) {
      if (member.id !== this.#self && !this.#links.has(member.id)) this.#links.set(member.id, this.#dial(member));
    }
  }
}

const isSameMember = (from: View, to: View, id: NodeId): boolean =>
  from.members[id] !== undefined && from.members[id]?.incarnation === to.members[id]?.incarnation;

/** The queue limit for a member that reads slowly. Above it, messages to that member are dropped. */
const waitingBytesMax = 8 * 1024 * 1024;
/** The shortest interval between warnings about dropped messages. */
const reportedEveryMs = 10_000;

interface Envelope {
  readonly topic: string;
  readonly message: unknown;
  /** The sender, in the messages of `links`. */
  readonly from?: string;
}

interface PeerLink {
  readonly peer: string;
  readonly link: Link<never, Envelope>;
  close(): void;
}

/** Messages between the apps of the nodes, delivered at most once. The links are opened when the app first subscribes. */
export class AppPeers implements Peers {
  readonly #run: WorkerIdentity;
  readonly #self: string;
  readonly #views: ViewFeed;
  readonly #listeners = new Map<string, PeerWatcher['message']>();
  readonly #watchers: PeerWatcher[] = [];
  readonly #links: DialledLinks<PeerLink>;
  /** The latest link from each peer. The close of an earlier one may be noticed after it has opened. */
  readonly #incoming = new Map<string, LinkHandlers<Envelope>>();
  #isOpen = false;
  #listener: LinkListener | null = null;
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  readonly links: PeerLinks = {
    send: (topic, message, to) => {
      for (const { peer, link } of this.#links.byNode.values())
        if (to === undefined || to === peer) link.send({ topic, message, from: this.#self });
    },
    flush: () => {
      for (const { link } of this.#links.byNode.values()) link.flush();
    },
    watch: (topic, watcher) => {
      this.#watchers.push(watcher);
      this.#listen(topic, (message, peer) => watcher.message(message, peer));
      for (const { peer, link } of this.#links.byNode.values()) if (link.connected) watcher.open(peer);
    },
  };

  constructor(run: WorkerIdentity, views: ViewFeed) {
    this.#run = run;
    this.#self = formatAddress({ ...run, id: run.node });
    this.#views = views;
    this.#links = new DialledLinks(run.node, (member) => this.#dial(member));
  }

  get connected(): number {
    let count = 0;
    for (const { link } of this.#links.byNode.values()) if (link.connected) count += 1;
    return count;
  }

  receive(topic: string, listener: PeerListener): void {
    this.#listen(topic, (message) => listener(message));
  }

  /** Recreates the socket if its file was deleted. */
  async renew(): Promise<void> {
    await this.#listener?.renew();
  }

  send(topic: string, message: unknown): void {
    for (const [node, { link }] of this.#links.byNode) {
      if (!link.connected) continue;
      if (link.queuedBytes > waitingBytesMax) this.#reportDropped(node);
      else link.send({ topic, message });
    }
  }

  #listen(topic: string, listener: PeerWatcher['message']): void {
    this.#listeners.set(topic, listener);
    if (this.#isOpen) return;
    this.#isOpen = true;
    listen<Envelope, never>(this.#pathOf(this.#self), () => this.#accept(), { unref: true }).then(
      (opened) => {
        this.#listener = opened;
      },
      (error: unknown) => {
        process.stderr.write(`limpet: no messages from other nodes reach this one: ${error}\n`);
      },
    );
    if (this.#views.current !== null) this.#links.applyView(this.#views.current);
    this.#views.subscribe((views) => this.#links.applyView(views.at(-1) as View));
  }

  #accept(): LinkHandlers<Envelope> {
    let peer = '';
    const handlers: LinkHandlers<Envelope> = {
      message: ({ topic, message, from }) => {
        if (from !== undefined && peer === '') {
          peer = from;
          this.#incoming.set(peer, handlers);
        }
        this.#listeners.get(topic)?.(message, peer);
      },
      close: () => {
        if (this.#incoming.get(peer) !== handlers) return;
        this.#incoming.delete(peer);
        for (const watcher of this.#watchers) watcher.close(peer);
      },
    };
    return handlers;
  }

  #dial(member: Member): PeerLink {
    const peer = formatAddress(member);
    const open = (): void => {
      for (const watcher of this.#watchers) watcher.open(peer);
    };
    const link = dial<never, Envelope>(this.#pathOf(peer), { open, message: () => {} }, { unref: true });
    return { peer, link, close: () => link.close() };
  }

  #pathOf(peer: string): string {
    return socketPath(this.#run.sockets, `${peer}.peer`);
  }

  #reportDropped(node: NodeId): void {
    const now = performance.now();
    if (now - this.#reportedAtMs < reportedEveryMs) return;
    this.#reportedAtMs = now;
    process.stderr.write(`limpet: ${node} reads its messages too slowly and misses some\n`);
  }
}
