import type { Stats } from 'node:fs';
import { type ConfiguredHeaders, placementRingOf, servingVersionSlot } from '@limpet/core';
import { AssetDownstream } from '../compression/asset-downstream.ts';
import { dependsOnCoding, withVary } from '../compression/negotiation.ts';
import { ResponseHeaders, usesTls } from '../http/configured-headers.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { ResponseHead } from '../http/response-head.ts';
import type { Pools } from '../pools/pools.ts';
import { isPoolFile } from '../rules/choose-pool.ts';
import { classifyRequest } from '../rules/page-requests.ts';
import { emptyResponse, planResponse, sendFile } from '../static/send-file.ts';
import type { StaticSite } from '../static/static-site.ts';
import { decodePath, isBelowPrefix, mergeSlashes } from '../static/url-paths.ts';
import type { MoveContext } from './kept-versions.ts';
import type { ProxyRequest } from './request.ts';
import type { FinalResult } from './results.ts';
import { VersionRoute } from './version-route.ts';

const forOneYear = 'max-age=31536000, immutable';
/** A browser guesses the type of a response that has none. */
const scriptableType = /html|xml|xsl|multipart|unknown|^[^/]*$|\*/i;

/** The last segment has no extension, and no segment is hidden, as `.git` and `.well-known` are. */
const routePath = /^(?!.*\/\.).*\/[^/.]*$/s;

/** `--response-header` together with the headers of a file. A reload makes a new site, and so new files. */
const mergedHeaders = new WeakMap<ConfiguredHeaders, ResponseHeaders>();

type FileContext = MoveContext & { readonly pools: Pools };

/** One GET or HEAD in the folders of `--static`. Its methods resolve with null if they have no file, and have sent nothing. */
export class FileRoute {
  readonly #context: FileContext;
  readonly #request: ProxyRequest;
  readonly #site: StaticSite;
  /** The path as the client has written it. */
  readonly #written: string;
  /** Null if no file can have this path. */
  readonly #path: string | null;
  /** No app or upstream would take the request. */
  readonly #isAlone: boolean;
  /** The path may have a file, which may be withheld. */
  #hasLookedUp = false;

  constructor(context: FileContext, request: ProxyRequest, site: StaticSite, isAlone: boolean) {
    const target = request.head.path;
    const queryAt = target.indexOf('?');
    this.#context = context;
    this.#request = request;
    this.#site = site;
    this.#isAlone = isAlone;
    this.#written = queryAt === -1 ? target : target.slice(0, queryAt);
    this.#path = decodePath(this.#written);
  }

  /** False for most requests of an app, which then wait for no promise. */
  get mayServe(): boolean {
    const path = this.#path;
    if (this.#isAlone || path === null) return this.#isAlone;
    return this.#hasPages(path) || (!path.endsWith('/') && this.#site.mayHave(path));
  }

  /** A script that a deploy has removed must get 404, and not the page. */
  get isSpaRoute(): boolean {
    const { settings, head } = this.#request;
    const path = this.#path;
    if (!settings.spa || path === null) return false;
    const { accept } = head;
    // curl and `fetch` accept anything, and must still get the 404 of an API.
    const isRoute = (accept === '' || accept.includes('*/*')) && (this.#isAlone ? routePath.test(path) : path === '/');
    return (isRoute || accept.includes('text/html')) && this.#spaPages.some((page) => this.#site.mayHave(page));
  }

  async serve(): Promise<FinalResult | null> {
    this.#hasLookedUp = true;
    const path = this.#path;
    const result = path === null ? null : await this.#servePath(path);
    if (result !== null || !this.#isAlone) return result;
    return (this.isSpaRoute ? await this.serveSpa() : null) ?? (await this.#send('/404.html', 404));
  }

  /** For the app's response. An app that still serves the uploads itself accepts paths that Limpet does not, and files that it withholds. */
  sandboxUpload(head: ResponseHead): void {
    if (head.status !== 200 && head.status !== 206) return;
    const [modified, length] = [head.fields.first('last-modified'), head.fields.first('content-length')];
    // Most pages of an app need no further look at the disk. A file server sends the file's date.
    if (!this.#hasLookedUp && !modified && this.#site.isPlainPage(this.#written)) return;
    const isOf = ({ mtime, size }: Stats): boolean => modified === mtime.toUTCString() || length === String(size);
    if (scriptableType.test(head.fields.first('content-type') ?? '') && this.#site.namesUpload(this.#written, isOf))
      head.fields = HeaderLines.ofList([...head.lines, 'Content-Security-Policy', 'sandbox']);
  }

  /** Sends the `200.html` or `index.html` of the longest prefix that has one. */
  async serveSpa(): Promise<FinalResult | null> {
    for (const page of this.#spaPages) {
      const result = await this.#send(page, 200);
      if (result !== null) return result;
    }
    return null;
  }

  get #spaPages(): readonly string[] {
    const folder = `${this.#path}/`;
    return this.#site.prefixes
      .filter((one) => isBelowPrefix(folder, one))
      .flatMap((one) => {
        const pages = [`${one}/200.html`, `${one}/index.html`];
        // Beside `200.html`, `index.html` is the prerendered home page.
        return this.#path === `${one}/` ? pages.toReversed() : pages;
      });
  }

  /** Elsewhere only exact names count, because an app's index.html is often a template. */
  #hasPages(path: string): boolean {
    return this.#isAlone || this.#site.prefixes.some((prefix) => prefix !== '' && isBelowPrefix(`${path}/`, prefix));
  }

  async #servePath(path: string): Promise<FinalResult | null> {
    if (path.endsWith('/')) return await this.#send(`${path}index.html`, 200, true);
    const exact = await this.#send(path, 200, true);
    if (exact !== null || !this.#hasPages(path)) return exact;
    const page = await this.#send(`${path}.html`, 200, true);
    if (page !== null) return page;
    if (this.#belongsToPool(`${path}/index.html`)) return null;
    const index = await this.#site.find(`${path}/index.html`, [this.#versionSlot], this.#context.log);
    if (index === null) return null;
    if (index !== 'changed') index.reader.close();
    // Relative links in the folder's page need the slash. Two slashes at the start would name another host.
    const location = `${mergeSlashes(this.#written)}/${this.#request.head.path.slice(this.#written.length)}`;
    const { head } = emptyResponse(301, ['Location', location, 'Cache-Control', 'no-cache', 'Content-Length', '0']);
    this.#addHeaders(head);
    return { kind: 'buffered', head, body: [] };
  }

  /** A pool may ask for a sign-in, however the client spells the path. */
  #belongsToPool(name: string): boolean {
    const { served } = this.#context.pools;
    return served.length > 0 && isPoolFile(served, this.#request.head.host, name);
  }

  #addHeaders(head: ResponseHead, ofFile: ConfiguredHeaders | null = null): void {
    const { settings, head: asked } = this.#request;
    const ofSite = settings.responseHeaders;
    const merge = (own: ConfiguredHeaders): ResponseHeaders => ofSite?.overriddenBy(own) ?? new ResponseHeaders(own);
    const headers = ofFile === null ? ofSite : mergedHeaders.getOrInsertComputed(ofFile, merge);
    if (headers !== null) head.fields = HeaderLines.ofList(headers.ofOwn(head.status, head.lines, usesTls(asked)));
  }

  /** `isOwn`: the file is that of the URL, and does not stand in for a missing one. */
  async #send(name: string, status: 200 | 404, isOwn = false): Promise<FinalResult | null> {
    if (this.#belongsToPool(name)) return null;
    const request = this.#request;
    const { versions, immutable, hasNodes } = request.settings;
    const isPage = name.endsWith('.html');
    const route = isPage && hasNodes && this.#isPageLoad ? new VersionRoute(this.#context, request) : null;
    if (route !== null && this.#site.mayHave(name)) await route.prepare(true);
    const versionSlot = this.#versionSlot;
    // A page that is open in a browser may need a script that only its own version has.
    const others = this.#site.isSplit && !isPage ? versions.assetVersionSlots : [];
    const isImmutable = isOwn && immutable.some((prefix) => prefix === '/' || isBelowPrefix(name, prefix));
    const caching = isImmutable ? forOneYear : this.#site.isSplit ? 'private, no-cache' : 'no-cache';
    // A build may overwrite the file between its lookup and its first read.
    for (let tries = 0; tries < 3; tries++) {
      const found = await this.#site.find(name, [...new Set([versionSlot, ...others])], this.#context.log);
      if (found === null) return null;
      if (found === 'changed') continue;
      using _reader = found.reader;
      const missingPath = isOwn ? null : (this.#path ?? '/');
      const headers = this.#site.headersOf(found.file, request.head.host, missingPath, this.#context.log);
      const { head, span } = planResponse(request.head, found.file, headers, status, caching);
      this.#addHeaders(head, headers.configured);
      if (
        head.status === 304 &&
        request.down instanceof AssetDownstream &&
        dependsOnCoding(head.fields, found.file.size)
      )
        head.fields = withVary(head.fields);
      // The page's later requests must reach the same version, as they do after a page of the app.
      route?.setCookies(head, versionSlot, this.#ignoresDraw);
      if (span === null) return { kind: 'buffered', head, body: [] };
      const kind = await sendFile(request.down, found, head, span);
      if (kind !== 'changed') return { kind };
    }
    return { kind: 'page', code: 'LIMPET_NOT_EXECUTED', outcome: 'not-executed', retryAfter: 1 };
  }

  get #isPageLoad(): boolean {
    return classifyRequest(this.#request.affinityRequest) === 'page-load';
  }

  /**
   * Whether the request's version was drawn at random, and does not count. Only the page of a new visitor follows the draw. A visitor with
   * cookies may belong to a node, and the scripts of one page must not come from several versions.
   */
  get #ignoresDraw(): boolean {
    const { assignment, head } = this.#request;
    if (assignment?.isDrawn !== true || assignment.setCookie === null) return false;
    return !this.#isPageLoad || head.cookie !== undefined || assignment.mayReplace === true;
  }

  /** The version of the app that this user sees. */
  get #versionSlot(): number {
    const { session, assignment, settings } = this.#request;
    const { view } = this.#context.cluster;
    const usual = settings.versions.usualVersionSlot;
    if (view === null || !settings.hasNodes) return usual;
    const ring = placementRingOf(view);
    const assigned = this.#ignoresDraw ? undefined : assignment?.versionSlot;
    const own = session === null ? assigned : servingVersionSlot(ring, session);
    return [own, ring.rules.main].find((one) => one !== undefined && this.#site.hasVersion(one)) ?? usual;
  }
}
