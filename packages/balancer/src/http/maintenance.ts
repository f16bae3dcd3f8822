/** `limpet maintenance on`: only a client with the owner's secret sees the site. The fast lane serves nothing meanwhile. */

import { hash, timingSafeEqual } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import { maintenanceLinkPath, readCookie } from '@limpet/core';
import { isAboutCaching, usesTls } from './configured-headers.ts';
import { type Downstream, type DownstreamListener, type OwnResponse, sendPage } from './downstream.ts';
import { HeaderLines } from './header-lines.ts';
import { renderPage, type SitePages } from './page.ts';
import { type RequestHead, withoutCookie } from './request-head.ts';

const cookieName = 'limpet-maintenance';
const cookieSeconds = 30 * 24 * 3_600;
const retryAfterSeconds = 300;
const forOwner = ['Cache-Control', 'private, no-store'] as const;

const digestOf = (text: string): Buffer => hash('sha256', text, 'buffer');

export class MaintenanceGate {
  /** Digests have equal lengths, which a comparison in constant time needs. Null lets nobody in. */
  readonly #digest: Buffer | null;

  constructor(secret: string | null) {
    this.#digest = secret === null ? null : digestOf(secret);
  }

  #isSecret(text: string): boolean {
    return this.#digest !== null && timingSafeEqual(digestOf(text), this.#digest);
  }

  /** The owner's request without the secret, or null if the request is for `respond`. */
  admit(head: RequestHead): RequestHead | null {
    if (head.path.startsWith(maintenanceLinkPath)) return null;
    if (!readCookie(head.cookie, cookieName).some((value) => this.#isSecret(value))) return null;
    const rest = withoutCookie(head, `${cookieName}=`);
    if (rest.cookie !== '') return rest;
    return { ...rest, cookie: undefined, lines: rest.lines.without((name) => name === 'cookie') };
  }

  /** Serves the owner's link, or the page for visitors. The link always leads to `/`, so it is no open redirect and never a Referer. */
  respond(head: RequestHead, down: OwnResponse, sitePages: SitePages | null): void {
    const { path, accept, method } = head;
    const secret = path.startsWith(maintenanceLinkPath)
      ? path.slice(maintenanceLinkPath.length).split('&')[0]
      : undefined;
    if (secret !== undefined && this.#isSecret(secret)) {
      const cookie = `${cookieName}=${secret}; Path=/; Max-Age=${cookieSeconds}; HttpOnly; SameSite=Lax${usesTls(head) ? '; Secure' : ''}`;
      down.head(303, '', ['Location', '/', 'Content-Length', '0', 'Set-Cookie', cookie, ...forOwner]);
      down.end();
      return;
    }
    const closed = { outcome: 'not-executed', retryAfter: retryAfterSeconds } as const;
    const page =
      secret === undefined
        ? renderPage('LIMPET_MAINTENANCE', { accept, method, sitePages, ...closed })
        : renderPage('LIMPET_LINK_ENDED', { accept, sitePages });
    sendPage(down, page, method === 'HEAD');
  }
}

/** Keeps a response to the owner out of all caches, which would give it to visitors. It is the last to see the headers. */
export class PrivateDownstream implements Downstream {
  readonly #client: Downstream;

  constructor(client: Downstream) {
    this.#client = client;
  }

  head(status: number, statusText: string, lines: readonly string[], isUntilClose?: boolean): void {
    const others = HeaderLines.ofList(lines).without(isAboutCaching).list;
    this.#client.head(status, statusText, [...others, ...forOwner], isUntilClose);
  }

  get status(): number {
    return this.#client.status;
  }

  get sinceMs(): number {
    return this.#client.sinceMs;
  }

  get bytes(): number {
    return this.#client.bytes;
  }

  get isGone(): boolean {
    return this.#client.isGone;
  }

  get connection(): EventEmitter | undefined {
    return this.#client.connection;
  }

  get isHttp10(): boolean {
    return this.#client.isHttp10 === true;
  }

  get listener(): DownstreamListener | null {
    return this.#client.listener;
  }

  set listener(listener: DownstreamListener | null) {
    this.#client.listener = listener;
  }

  interim(status: number, lines: readonly string[]): void {
    this.#client.interim(status, lines);
  }

  flush(): void {
    this.#client.flush();
  }

  write(chunk: Buffer): boolean {
    return this.#client.write(chunk);
  }

  end(trailers?: readonly string[]): void {
    this.#client.end(trailers);
  }

  cut(): void {
    this.#client.cut();
  }
}
