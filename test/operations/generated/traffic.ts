import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { Rng } from '../../sim/machine/rng.ts';
import { Client } from '../../support/client.ts';
import { eventsOf } from '../../support/streams.ts';
import { hangMs, spanOf } from '../../support/wait-until.ts';
import type { History, SentRequest } from './history.ts';

/** More than the kernel buffers for a client that does not read. */
export const downloadBytes = 12 * 2 ** 20;
const download = Buffer.alloc(downloadBytes, 'abcdefghijklm');
/** After this time a client gives up a download whose bytes are still arriving. */
const downloadMsMax = 10_000;
const form = Buffer.alloc(20_000, 'uvw');
const uploadPiece = Buffer.alloc(40_000, 'nopqrst');

/** What the app says about the session. */
export interface SessionReport {
  readonly user?: string;
  readonly count: number;
  readonly node: string;
  readonly version: string;
  readonly digest?: string;
}

/** A response that is not the app's, or a connection that broke. */
class Failure extends Error {
  /** `502 unknown`, `cut` for a response that has begun, or any other text for what is never allowed. */
  readonly kind: string;

  constructor(kind: string, detail = '') {
    super(`${kind} ${detail}`.trim());
    this.kind = kind;
  }
}

const refusal = (status: number | undefined, outcome: unknown, body: string): Failure =>
  new Failure(`${status} ${outcome}`, /LIMPET_\w+/.exec(body)?.[0] ?? body.slice(0, 300));

/** What docs/guarantees.md allows for a request whose worker is killed. */
const afterKill = {
  /** It runs again, or gets its saved response. */
  repeatable: [],
  /** A POST, or a body of which the balancer has not kept all. */
  once: ['502 unknown', '502 executed'],
  streamed: ['cut'],
} as const satisfies Record<string, readonly string[]>;

export interface TrafficUser {
  readonly name: string;
  readonly client: Client;
  /** With `--keep-old`, a browser stays at the old version until it loads a page. */
  readonly isBrowser: boolean;
}

/** One tab of a user. It sends one request at a time, and knows what its count in the session has to be. */
export class Tab {
  readonly #history: History;
  readonly #user: TrafficUser;
  readonly #name: string;
  readonly #rng: Rng;
  #count = 0;
  /** Writes since the last response that may or may not have been saved. */
  #unknown = 0;
  /** The 502 responses that a kill has excused. */
  badGateways = 0;

  constructor(history: History, user: TrafficUser, name: string, rng: Rng) {
    this.#history = history;
    this.#user = user;
    this.#name = name;
    this.#rng = rng;
  }

  signIn(): Promise<SessionReport | null> {
    return this.#judge('a sign-in', afterKill.once, async (sent) =>
      this.#check(await this.#fetch('POST', `/sign-in?user=${this.#user.name}&id=${sent.id}`, {}), 0),
    );
  }

  read(ms = 0): Promise<SessionReport | null> {
    const headers = this.#user.isBrowser && this.#rng.chance(0.05) ? pageLoad : {};
    return this.#judge(`a GET of ${ms} ms`, afterKill.repeatable, async (sent) =>
      this.#check(await this.#fetch('GET', this.#path('/read', sent, ms), headers), 0),
    );
  }

  async write(ms: number, isKeyed: boolean): Promise<void> {
    const what = `a ${isKeyed ? 'keyed' : 'plain'} POST of ${ms} ms`;
    await this.#judge(what, afterKill.once, async (sent) => {
      const send = () => this.#fetch('POST', this.#path('/write', sent, ms), isKeyed ? keyOf(sent) : {});
      await this.#change(send);
      // A repetition changes nothing.
      if (isKeyed && this.#rng.chance(0.1)) this.#check(await send(), 0);
    });
  }

  /** Sends a form, and changes no session. */
  async submit(): Promise<void> {
    await this.#judge('a form', afterKill.once, (sent) => this.#fetch('POST', this.#path('/form', sent), {}, form));
  }

  async upload(pieces: number): Promise<void> {
    await this.#judge(`an upload in ${pieces} pieces`, afterKill.once, (sent) =>
      this.#change(async () => {
        const length = this.#rng.chance(0.5) ? { 'content-length': pieces * uploadPiece.length } : {};
        const { outgoing, response } = this.#open('POST', this.#path('/upload', sent), length);
        const hash = createHash('sha1');
        const sendBody = async (): Promise<void> => {
          for (let piece = 0; piece < pieces && !outgoing.destroyed; piece += 1) {
            outgoing.write(uploadPiece);
            hash.update(uploadPiece);
            await spanOf(100);
          }
          outgoing.end();
        };
        const [body] = await Promise.all([response.then(buffer), sendBody()]);
        const report: SessionReport = JSON.parse(body.toString());
        if (report.digest !== hash.digest('hex')) throw new Failure('the app has got other bytes');
        return report;
      }),
    );
  }

  /** Reads up to `pauseAt` bytes, then nothing until `pause` has resolved, and then the rest. */
  async download(path: '/sent' | '/piped', pauseAt: number, pause: () => Promise<unknown>): Promise<void> {
    await this.#judge(`a download of ${path}`, afterKill.streamed, async (sent) => {
      const incoming = await this.#get(this.#path(path, sent));
      let bytes = 0;
      try {
        for await (const piece of incoming as AsyncIterable<Buffer>) {
          if (!piece.equals(download.subarray(bytes, bytes + piece.length))) throw new Failure('wrong bytes');
          if (bytes <= pauseAt && bytes + piece.length > pauseAt) await pause();
          bytes += piece.length;
          // After a pause, the kernel sometimes sends only a few packets a second. Such a download would outlast `--drain-time`.
          if (performance.now() - sent.sentMs > downloadMsMax) return;
        }
      } catch (error) {
        throw error instanceof Failure ? error : new Failure('cut', `after ${bytes} bytes`);
      }
      if (bytes !== downloadBytes) throw new Failure('a short body that looks whole', `of ${bytes} bytes`);
    });
  }

  /** An event stream may end at any time, because its client reconnects. */
  async listen(events: number): Promise<void> {
    await this.#judge('an event stream', afterKill.repeatable, async (sent) => {
      const incoming = await this.#get(this.#path('/events', sent));
      let next = 0;
      try {
        for await (const { data } of eventsOf(incoming)) {
          if (data['user'] !== this.#user.name || data['number'] !== next)
            throw new Failure('a wrong event', JSON.stringify(data));
          next += 1;
          if (next === events) break;
        }
      } catch (error) {
        if (Object(error).code !== 'ECONNRESET') throw error;
      }
    });
  }

  /** A WebSocket may be closed with 1001, after which its client reconnects. */
  async chat(messages: number): Promise<void> {
    await this.#judge('a WebSocket', afterKill.streamed, (sent) => {
      const url = new URL(this.#path('/chat', sent), this.#user.client.url.replace('http', 'ws'));
      const socket = new WebSocket(url, { headers: this.#headers({}), handshakeTimeout: hangMs });
      return new Promise<void>((resolve, reject) => {
        let echoes = 0;
        socket.on('open', () => socket.send('0'));
        socket.on('message', (text) => {
          if (String(text) !== `${this.#user.name} ${echoes}`) reject(new Failure('a wrong message', String(text)));
          echoes += 1;
          setTimeout(() => (echoes < messages ? socket.send(String(echoes), () => {}) : socket.close(1000)), 100);
        });
        socket.on('unexpected-response', (_, incoming) => void refusalOf(incoming).then(reject, reject));
        socket.on('error', reject);
        socket.on('close', (code) =>
          code === 1000 || code === 1001 ? resolve() : reject(new Failure('cut', `with code ${code}`)),
        );
      }).finally(() => socket.terminate());
    });
  }

  /** Null if the request has failed. That is a finding, unless a kill or an outage excuses it. */
  async #judge<Result>(
    what: string,
    excused: readonly string[],
    send: (sent: SentRequest) => Promise<Result>,
  ): Promise<Result | null> {
    const history = this.#history;
    const sent = history.beginRequest();
    try {
      return await send(sent);
    } catch (error) {
      const kind = error instanceof Failure ? error.kind : '';
      const text = `${what} (${sent.id} of ${this.#user.name}, sent ${Math.round(performance.now() - sent.sentMs)} ms ago): ${error}`;
      const isExcused =
        kind === '503 not-executed'
          ? history.wasOutageDuring(sent)
          : excused.includes(kind) && history.wasKilledDuring(sent);
      if (isExcused) history.log(`allowed: ${text}`);
      else history.fail(text);
      if (isExcused && kind.startsWith('502')) this.badGateways += 1;
      return null;
    }
  }

  async #change(send: () => Promise<SessionReport>): Promise<void> {
    const report = await send().catch((error: unknown) => {
      if (!(error instanceof Failure) || error.kind !== '503 not-executed') this.#unknown += 1;
      throw error;
    });
    this.#check(report, 1);
  }

  #check(report: SessionReport, added: number): SessionReport {
    const [least, most] = [this.#count + added, this.#count + added + this.#unknown];
    [this.#count, this.#unknown] = [report.count, 0];
    if (report.user !== this.#user.name) throw new Failure(`the session is that of ${report.user ?? 'nobody'}`);
    if (report.count < least) throw new Failure('an acknowledged write is lost', `(${report.count} of ${least})`);
    if (report.count > most) throw new Failure('a write is doubled', `(${report.count} of ${most})`);
    return report;
  }

  #path(route: string, { id }: SentRequest, ms = 0): string {
    return `${route}?tab=${this.#name}&id=${id}${ms > 0 ? `&ms=${ms}` : ''}`;
  }

  #headers(more: OutgoingHttpHeaders): OutgoingHttpHeaders {
    const { client, isBrowser } = this.#user;
    return { ...(client.cookies.size > 0 && { cookie: client.cookieHeader }), ...(isBrowser && fromPage), ...more };
  }

  async #fetch(method: string, path: string, headers: OutgoingHttpHeaders, body?: Buffer): Promise<SessionReport> {
    const options = { method, ...(body && { body }), headers: this.#headers(headers), timeoutMs: hangMs };
    const response = await this.#user.client.send(path, options);
    if (response.status !== 200) throw refusal(response.status, response.outcome, response.body);
    return response.json<SessionReport>();
  }

  #get(path: string): Promise<IncomingMessage> {
    const { outgoing, response } = this.#open('GET', path, {});
    outgoing.end();
    return response;
  }

  #open(method: string, path: string, headers: OutgoingHttpHeaders) {
    const options = { method, agent: false, headers: this.#headers(headers), timeout: hangMs };
    const outgoing = httpRequest(new URL(path, this.#user.client.url), options);
    outgoing.on('error', () => {}).on('timeout', () => outgoing.destroy(new Failure('silence')));
    const response = once(outgoing, 'response').then(async ([incoming]): Promise<IncomingMessage> => {
      if (incoming.statusCode !== 200) throw await refusalOf(incoming);
      return incoming;
    });
    return { outgoing, response };
  }
}

const refusalOf = async (incoming: IncomingMessage): Promise<Failure> =>
  refusal(incoming.statusCode, incoming.headers['limpet-outcome'], String(await buffer(incoming)));

const keyOf = ({ id }: SentRequest) => ({ 'idempotency-key': `"${id}"` });
const fromPage = { 'sec-fetch-mode': 'cors', 'sec-fetch-dest': 'empty', 'sec-fetch-site': 'same-origin' };
const pageLoad = { 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document', accept: 'text/html' };

/** Longer than the two seconds for which a new primary holds a session's requests back, and than a dead worker's sockets are kept. */
const slowMsMax = 3_000;

type Activity = (tab: Tab, rng: Rng) => Promise<unknown>;

const click: Activity = (tab, rng) => (rng.chance(0.4) ? tab.read() : tab.write(0, rng.chance(0.5)));

/** What the second tabs do, while the first tabs click. */
const activities: readonly Activity[] = [
  (tab, rng) => tab.write(rng.int(slowMsMax), false),
  (tab, rng) => tab.write(rng.int(slowMsMax), true),
  (tab, rng) => (rng.chance(0.5) ? tab.read(rng.int(slowMsMax)) : click(tab, rng)),
  (tab, rng) => tab.upload(1 + rng.int(15)),
  (tab, rng) => tab.download('/sent', rng.int(downloadBytes), () => spanOf(rng.between(1_000, slowMsMax))),
  (tab, rng) =>
    tab.download(rng.pick(['/sent', '/piped']), rng.int(downloadBytes), () => spanOf(rng.between(1_000, slowMsMax))),
  (tab, rng) => tab.listen(1 + rng.int(15)),
  (tab, rng) => tab.chat(1 + rng.int(15)),
];

/** Users with two tabs each, and visitors who sign in all the time. */
export class Traffic {
  readonly #url: string;
  readonly #history: History;
  readonly #seed: number;
  readonly #tabs: Tab[] = [];
  readonly #clients: Client[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #anonymous: TrafficUser;
  #streams = 100;
  #isEnding = false;

  constructor(url: string, history: History, seed: number) {
    this.#url = url;
    this.#history = history;
    this.#seed = seed;
    this.#anonymous = { name: 'nobody', client: new Client(url), isBrowser: false };
    this.#clients.push(this.#anonymous.client);
  }

  get badGateways(): number {
    return this.#tabs.reduce((sum, tab) => sum + tab.badGateways, 0);
  }

  /** The user has been signed in, unless that has failed. */
  async signIn(isBrowser: boolean): Promise<{ user: TrafficUser; tab: Tab; report: SessionReport | null }> {
    const client = new Client(this.#url);
    const user = { name: `u${this.#clients.push(client)}`, client, isBrowser };
    const tab = this.#addTab(user, 'first');
    return { user, tab, report: await tab.signIn() };
  }

  /** Returns the users. */
  async start(): Promise<readonly TrafficUser[]> {
    const users: TrafficUser[] = [];
    const rng = this.#newRng();
    for (const activity of activities) {
      const { user, tab } = await this.signIn(rng.chance(0.5));
      const second = this.#addTab(user, 'second');
      users.push(user);
      this.#repeat(200, (own) => click(tab, own));
      this.#repeat(50, (own) => activity(second, own));
    }
    this.#repeat(400, async (own) => {
      const { user, tab, report } = await this.signIn(own.chance(0.5));
      if (report === null) this.#tabs.splice(this.#tabs.indexOf(tab), 1);
      else await tab.write(0, own.chance(0.5));
      user.client.close();
    });
    this.#repeat(50, async (own) => void this.#loops.push(this.#postAnonymously(own)));
    return users;
  }

  /**
   * These do not wait for each other, so they go on arriving while a worker ends. The kernel cannot prove that a body of this size was
   * unread.
   */
  #postAnonymously(rng: Rng): Promise<void> {
    return new Tab(this.#history, this.#anonymous, 'none', rng).submit();
  }

  /** Waits for the running requests, and then checks every session once more. */
  async end(): Promise<void> {
    this.#isEnding = true;
    for (const loop of this.#loops) await loop;
    for (const tab of this.#tabs) if (this.#history.findings.length === 0) await tab.read();
    for (const client of this.#clients) client.close();
  }

  #newRng(): Rng {
    this.#streams += 1;
    return new Rng(this.#seed, this.#streams);
  }

  #addTab(user: TrafficUser, name: string): Tab {
    const tab = new Tab(this.#history, user, name, this.#newRng());
    this.#tabs.push(tab);
    return tab;
  }

  #repeat(pauseMsMax: number, act: (rng: Rng) => Promise<unknown>): void {
    const rng = this.#newRng();
    const loop = async (): Promise<void> => {
      while (!this.#isEnding) {
        await act(rng);
        await spanOf(rng.int(pauseMsMax));
      }
    };
    this.#loops.push(loop());
  }
}
