import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { dropOldest, formatAddress, type Member, type NodeId, type View } from '@limpet/core';
import type { PeerLinks, PeerListener, Peers, PeerWatcher } from '@limpet/session';
import { dial, type Link, type LinkHandlers, type LinkListener, listen, socketPath } from '@limpet/transport';
import type { ViewFeed } from '../control/control-client.ts';
import type { WorkerIdentity } from '../control/identity.ts';
import { type Envelope, type MachinePeers, questionsMax, waitingBytesMax } from './machine-peers.ts';
import type { SiteConnection } from './site.ts';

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

/** How long a worker that ends waits for its last messages to other machines. */
const closeMs = 500;
/** The shortest interval between warnings. */
const reportedEveryMs = 10_000;

interface PeerLink {
  readonly peer: string;
  readonly link: Link<Envelope, Envelope>;
  /** The default replies of the questions that the peer has not answered. */
  readonly questions: Map<number, Envelope>;
  close(): void;
}

/** Messages between the apps of the nodes, delivered at most once. The links are opened when the app first subscribes. */
export class AppPeers implements Peers {
  readonly #run: WorkerIdentity;
  readonly #self: string;
  readonly #views: ViewFeed;
  readonly #listeners = new Map<string, (message: unknown, peer: string, asker?: string) => void>();
  readonly #watchers: PeerWatcher[] = [];
  readonly #links: DialledLinks<PeerLink>;
  /** The latest link from each peer. The close of an earlier one may be noticed after it has opened. */
  readonly #incoming = new Map<string, Link<Envelope, Envelope>>();
  /** All links from peers, by the number with which an asker begins. */
  readonly #accepted = new Map<number, Link<Envelope, Envelope>>();
  readonly #leaveListeners: (() => void)[] = [];
  readonly #site: SiteConnection | null;
  #machines: MachinePeers | null = null;
  #lastNumber = 0;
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

  constructor(run: WorkerIdentity, views: ViewFeed, site: SiteConnection | null = null) {
    this.#run = run;
    this.#site = site;
    this.#self = formatAddress({ ...run, id: run.node });
    this.#views = views;
    this.#links = new DialledLinks(run.node, (member) => this.#dial(member));
  }

  get connected(): number {
    let count = this.#machines?.connected ?? 0;
    for (const { link } of this.#links.byNode.values()) if (link.connected) count += 1;
    return count;
  }

  receive(topic: string, listener: PeerListener): void {
    this.#listen(topic, (message, _peer, asker) => listener(message, asker));
  }

  onLeave(listener: () => void): void {
    this.#leaveListeners.push(listener);
  }

  /** Call when the worker stops taking requests. */
  leave(): void {
    for (const listener of this.#leaveListeners) setImmediate(listener);
  }

  /** Call just before the worker ends. */
  async close(): Promise<void> {
    if (this.#machines !== null) await Promise.race([this.#machines.close(), sleep(closeMs)]);
  }

  /** Recreates the socket if its file was deleted. */
  async renew(): Promise<void> {
    await this.#listener?.renew();
  }

  send(topic: string, message: unknown, defaultReply?: unknown): void {
    const envelope: Envelope = { topic, message, ...(defaultReply !== undefined && { question: ++this.#lastNumber }) };
    for (const { peer, link, questions } of this.#links.byNode.values()) {
      if (!link.connected) continue;
      if (link.queuedBytes > waitingBytesMax) this.#report(`${peer} reads its messages too slowly and misses some`);
      else if (link.send(envelope) && envelope.question !== undefined) {
        questions.set(envelope.question, { topic, message: defaultReply });
        dropOldest(questions, questionsMax);
      }
    }
    this.#machines?.send(envelope, defaultReply);
  }

  sendToOtherMachines(topic: string, message: unknown): void {
    this.#machines?.send({ topic, message });
  }

  reply(asker: string, topic: string, message: unknown): void {
    const [from = '', question, isMachine] = asker.split(' ');
    const envelope = { topic, message, question: Number(question) };
    if (isMachine) this.#machines?.reply(from, envelope);
    else this.#accepted.get(Number(from))?.send(envelope);
  }

  #listen(topic: string, listener: (message: unknown, peer: string, asker?: string) => void): void {
    this.#listeners.set(topic, listener);
    if (this.#isOpen) return;
    this.#isOpen = true;
    const deliver = (envelope: Envelope, asker?: string): boolean => {
      this.#deliver(envelope, '', asker);
      return this.#listeners.has(envelope.topic);
    };
    this.#machines = this.#site?.join({ deliver, report: (text) => this.#report(text) }) ?? null;
    listen<Envelope, Envelope>(this.#pathOf(this.#self), (link) => this.#accept(link), { unref: true }).then(
      (opened) => {
        this.#listener = opened;
      },
      (error: unknown) => this.#report(`no messages from other nodes reach this one: ${error}`),
    );
    if (this.#views.current !== null) this.#links.applyView(this.#views.current);
    this.#views.subscribe((views) => this.#links.applyView(views.at(-1) as View));
  }

  /** Catches what a listener throws, because one bad message would otherwise end every node that gets it. */
  #deliver({ topic, message }: Envelope, peer: string, asker?: string): void {
    try {
      this.#listeners.get(topic)?.(message, peer, asker);
    } catch (error) {
      this.#report(`a message of ${topic} from another node has failed here: ${inspect(error)}`);
    }
  }

  #accept(link: Link<Envelope, Envelope>): LinkHandlers<Envelope> {
    const number = ++this.#lastNumber;
    let peer = '';
    this.#accepted.set(number, link);
    return {
      message: (envelope) => {
        const { topic, from, question } = envelope;
        if (from !== undefined && peer === '') {
          peer = from;
          this.#incoming.set(peer, link);
        }
        if (question === undefined) this.#deliver(envelope, peer);
        else if (this.#listeners.has(topic)) this.#deliver(envelope, peer, `${number} ${question}`);
        else link.send({ topic, message: undefined, question });
      },
      close: () => {
        this.#accepted.delete(number);
        if (this.#incoming.get(peer) !== link) return;
        this.#incoming.delete(peer);
        for (const watcher of this.#watchers) watcher.close(peer);
      },
    };
  }

  #dial(member: Member): PeerLink {
    const peer = formatAddress(member);
    const questions: PeerLink['questions'] = new Map();
    const handlers: LinkHandlers<Envelope> = {
      open: () => {
        for (const watcher of this.#watchers) watcher.open(peer);
      },
      message: (envelope) => {
        const reply = envelope.message === undefined ? questions.get(envelope.question ?? 0) : envelope;
        questions.delete(envelope.question ?? 0);
        if (reply !== undefined) this.#deliver(reply, peer);
      },
      close: () => {
        for (const reply of questions.values()) this.#deliver(reply, peer);
        questions.clear();
      },
    };
    const link = dial<Envelope, Envelope>(this.#pathOf(peer), handlers, { unref: true });
    return { peer, link, questions, close: () => link.close() };
  }

  #pathOf(peer: string): string {
    return socketPath(this.#run.sockets, `${peer}.peer`);
  }

  #report(text: string): void {
    const now = performance.now();
    if (now - this.#reportedAtMs < reportedEveryMs) return;
    this.#reportedAtMs = now;
    process.stderr.write(`limpet: ${text}\n`);
  }
}
