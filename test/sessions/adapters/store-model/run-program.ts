import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { expect } from 'vitest';
import { WebSocket } from 'ws';
import { Client, keptConnections } from '../../../support/client.ts';
import { isFastify, type Kind, type Operation, programsOf, type Step } from './programs.ts';

export const programsApp = fileURLToPath(new URL('../../../apps/sessions/store-programs.cjs', import.meta.url));

/** The app under Node alone, or under Limpet. */
export interface Site {
  readonly url: string;
  /** Kills a worker, and resolves when it is back. */
  readonly kill?: () => Promise<void>;
  /** For how long a user's worker may miss a change that somebody else has made to the session (docs/session-rules.md). */
  readonly staleMs?: number;
}

export async function startUnderNode(): Promise<Site & { stop(): void }> {
  const child = fork(programsApp, { env: { ...process.env, PORT: '0' }, execArgv: [] });
  const [port] = await once(child, 'message');
  return { url: `http://127.0.0.1:${port}`, stop: () => child.kill() };
}

type Acting = Exclude<Step, { readonly by: 'kill' }>;

/** A user of one store. */
interface User {
  readonly client: Client;
  sid: string;
  socket: WebSocket | null;
}

/** An end does not count: it takes effect everywhere at once. */
const changesAnotherUser = (step: Step): boolean =>
  step.by !== 'kill' &&
  step.operations.some(({ key, call }) => key?.startsWith('user-') && call !== 'get' && call !== 'destroy');

let programCount = 0;

/**
 * Runs a program, and records all that its operations and clients see. The memory store shows what Limpet may differ in by running a slow
 * request after the steps that overlap it, or not at all if these have ended its session.
 */
class ProgramRun {
  readonly #site: Site;
  readonly #kind: Kind;
  readonly #isReference: boolean;
  readonly #transport = keptConnections();
  readonly #users = new Map<string, User>();
  /** Keys that the store of @fastify/session cannot clear between programs are unique. A random session id must not end like them. */
  readonly #suffix = `-run-${programCount}`;
  readonly #sids: string[] = [];
  readonly #seen: unknown[] = [];

  constructor(site: Site, kind: Kind, isReference: boolean) {
    this.#site = site;
    this.#kind = kind;
    this.#isReference = isReference;
  }

  async run(program: readonly Step[]): Promise<unknown> {
    const variants = ['sparing', 'eager'] as const;
    const byTimer = async (operations: readonly Operation[]): Promise<void> => {
      for (const variant of variants) await this.#step({ by: 'timer', variant, user: 0, operations });
    };
    try {
      if (!isFastify(this.#kind)) await byTimer([{ call: 'clear', wait: 'at once' }]);
      for (const step of program) await this.#step(step);
      const keys = ['key', 'record-507f1f77bcf86cd799439011', ...this.#sids];
      await byTimer(keys.map((key) => ({ call: 'get', key, wait: 'later' })));
      let text = JSON.stringify(this.#seen).replaceAll(`${this.#suffix}"`, '"');
      for (const [at, sid] of this.#sids.entries()) text = text.replaceAll(sid, `session ${at}`);
      return JSON.parse(text.replace(/"[\w-]{32,40}"/g, (id) => (id.includes('record') ? id : '"a session"')));
    } finally {
      this.#closeSockets();
      this.#transport.close();
    }
  }

  async #step(step: Step): Promise<void> {
    if (step.by === 'kill') {
      this.#closeSockets();
      await this.#site.kill?.();
    } else if (step.by === 'slow request') await this.#slow(step);
    else if (step.by === 'socket') this.#seen.push(await this.#overSocket(step));
    else this.#seen.push(await this.#request(step));
    if (this.#site.staleMs !== undefined && changesAnotherUser(step)) await sleep(this.#site.staleMs);
  }

  async #request(step: Acting, pause?: string): Promise<unknown> {
    const user = this.#userOf(step);
    const program = encodeURIComponent(JSON.stringify({ operations: this.#resolve(step), pause }));
    const client = step.by === 'timer' ? new Client(this.#site.url, this.#transport) : user.client;
    const { status, body } = await client.get(
      `${step.by === 'timer' ? '/timer' : ''}/${this.#nameOf(step)}?program=${program}`,
    );
    if (status !== 200) return { status, body };
    const { seen, sid } = JSON.parse(body);
    if (sid !== undefined && !this.#sids.includes(sid)) this.#sids.push(sid);
    if (step.by === 'request') user.sid = sid ?? user.sid;
    return { seen, sid, cookie: this.#cookieOf(step) };
  }

  async #slow(step: Acting & { readonly by: 'slow request' }): Promise<void> {
    const user = this.#userOf(step);
    const begin = [{ act: 'regenerate' }, { act: 'assign', name: 'early', value: 1 }, { act: 'push', value: 0 }];
    await this.#step({ ...step, by: 'request', operations: begin });
    const { sid } = user;
    const meanwhile = async (): Promise<void> => {
      for (const other of step.meanwhile) await this.#step(other);
    };
    // From 11.2 on, @fastify/session itself refuses to revive a session.
    const isRefused = this.#kind === 'fastify-11.2' && /regenerate|destroy/.test(JSON.stringify(step.meanwhile));
    if (this.#isReference && !isRefused) {
      await meanwhile();
      const found = await this.#request({
        ...step,
        by: 'timer',
        operations: [{ call: 'get', key: sid, wait: 'at once' }],
      });
      if (JSON.stringify(found).includes('"early"')) await this.#request(step);
      this.#seen.push({ sid, cookie: this.#cookieOf(step) });
      return;
    }
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const response = this.#request(step, `http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
    const [, paused] = (await once(server, 'request')) as [unknown, ServerResponse];
    await meanwhile();
    paused.setHeader('connection', 'close').end();
    const { seen: _, ...result } = (await response) as { readonly seen?: unknown };
    this.#seen.push(result);
    server.close();
  }

  /** A socket stays open for later steps, with the session that it has begun with. */
  async #overSocket(step: Acting): Promise<unknown> {
    const user = this.#userOf(step);
    if (user.socket === null) {
      await this.#step({ ...step, by: 'request', operations: [{ act: 'push', value: 'socket' }] });
      const url = `${this.#site.url.replace('http', 'ws')}/${this.#nameOf(step)}`;
      user.socket = new WebSocket(url, { headers: { cookie: user.client.cookieHeader } });
      await once(user.socket, 'message');
    }
    // If the session has ended, the reload fails, and a save would be an overlap.
    const ask = async (operations: readonly Operation[]): Promise<string> => {
      user.socket?.send(JSON.stringify(operations));
      return String((await once(user.socket as WebSocket, 'message'))[0]);
    };
    const operations = this.#resolve(step);
    const isEnded =
      operations[0]?.act === 'reload' &&
      (await ask([{ call: 'get', key: 'own', wait: 'at once' }])).match(/\[(null,"undefined")?\]\]\]/);
    return isEnded ? 'ended' : JSON.parse(await ask(operations));
  }

  #resolve({ variant, operations }: Acting): readonly Operation[] {
    return operations.map((operation) => {
      const { key } = operation;
      if (key === undefined || key === 'own' || this.#sids.includes(key)) return operation;
      const user = /^user-(\d)$/.exec(key)?.[1];
      const sid = user === undefined ? '' : this.#userOf({ variant, user: Number(user) }).sid;
      return { ...operation, key: sid || key + this.#suffix };
    });
  }

  #userOf({ variant, user }: Pick<Acting, 'variant' | 'user'>): User {
    const key = `${variant} ${user}`;
    const known = this.#users.get(key) ?? {
      client: new Client(this.#site.url, this.#transport),
      sid: '',
      socket: null,
    };
    this.#users.set(key, known);
    return known;
  }

  #nameOf({ variant }: Acting): string {
    return `${this.#kind}-${variant}`;
  }

  /** The session id that the user's browser has. */
  #cookieOf(step: Acting): string {
    const cookie = this.#userOf(step).client.cookies.get(this.#nameOf(step)) ?? '';
    const [, pair] = /session(?::|%3A)v1\.([\w-]+)/.exec(cookie) ?? [];
    return pair
      ? JSON.parse(Buffer.from(pair, 'base64url').toString())[0]
      : decodeURIComponent(cookie).replace(/^s:|\..*$/g, '');
  }

  #closeSockets(): void {
    for (const user of this.#users.values()) {
      user.socket?.terminate();
      user.socket = null;
    }
  }
}

/** Generated programs see the same under Limpet as under Node alone. */
export const isSameAsUnderNode = (kind: Kind, underNode: Site, underLimpet: Site) =>
  fc.property(programsOf(kind, underLimpet.kill !== undefined), async (program) => {
    programCount += 1;
    const runs = [new ProgramRun(underLimpet, kind, false), new ProgramRun(underNode, kind, true)];
    const [seen, expected] = await Promise.all(runs.map((one) => one.run(program)));
    expect(seen).toEqual(expected);
  });

export const numRuns = Number(process.env.LIMPET_FUZZ_CASES ?? 60);
