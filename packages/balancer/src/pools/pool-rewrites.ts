import type { PoolPlan } from '@limpet/config';
import { hostOfUpstream } from '@limpet/core';
import type { ByteRange } from '../connection/bytes.ts';
import { HeaderEdits, ResponseHeaders, usesTls } from '../http/configured-headers.ts';
import { isTrustedByServers } from '../http/fields.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { OutgoingHead, RequestHead } from '../http/request-head.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { matchedPrefix } from '../rules/choose-pool.ts';
import {
  hasParentSegment,
  replacePrefix,
  reverseCookie,
  reverseUrl,
  splitHost,
  type UrlMapping,
} from '../rules/reverse-mapping.ts';
import type { UpstreamAddress } from './pool-upstream.ts';

/** A head with other lines. Its path becomes a string only if that is read. */
class HeadWithLines implements OutgoingHead {
  readonly method: string;
  readonly host: string;
  readonly pathBytes?: ByteRange;
  readonly lines: HeaderLines;
  readonly #head: OutgoingHead;

  constructor(head: OutgoingHead, lines: HeaderLines) {
    this.method = head.method;
    this.host = head.host;
    if (head.pathBytes !== undefined) this.pathBytes = head.pathBytes;
    this.lines = lines;
    this.#head = head;
  }

  get path(): string {
    return this.#head.path;
  }
}

/** What a pool changes in requests and responses. Without options, it parses only the headers of redirects. */
export class PoolRewrites {
  readonly responseHeaders: ResponseHeaders | null;
  readonly #plan: PoolPlan;
  /** The upstream sees another host or path than the client. */
  readonly #isMapped: boolean;
  readonly #request: HeaderEdits;
  readonly #addsPort: boolean;
  /** The last result of `portLine`, because most requests of a pool have the same host. */
  #port = { host: '', isSecure: false, line: '' };

  constructor(plan: PoolPlan) {
    this.#plan = plan;
    this.#isMapped = plan.upstreamHost !== undefined || plan.upstreamPath !== undefined;
    this.#request = new HeaderEdits(Object.entries(plan.requestHeaders ?? {}));
    this.responseHeaders = plan.responseHeaders ? new ResponseHeaders(plan.responseHeaders) : null;
    this.#addsPort = !this.#request.has('x-forwarded-port');
  }

  /** Whether the request could reach a path outside `upstreamPath`. */
  escapes(head: RequestHead): boolean {
    return this.#plan.upstreamPath !== undefined && hasParentSegment(head.path);
  }

  /** The X-Forwarded-Port line, with the port in the client's URL. Empty if a trusted proxy or the configuration sets it. */
  portLine(head: RequestHead): string {
    if (!this.#addsPort || head.lines.has('x-forwarded-port')) return '';
    const host = head.forwardedHost;
    const isSecure = usesTls(head);
    if (host !== this.#port.host || isSecure !== this.#port.isSecure)
      this.#port = { host, isSecure, line: `X-Forwarded-Port: ${splitHost(host, isSecure).port}\r\n` };
    return this.#port.line;
  }

  request(head: RequestHead, address: UpstreamAddress): OutgoingHead {
    const { external } = head.lines;
    const lines = this.#request.apply(head.hasUntrustedLines ? external.without(isTrustedByServers) : external);
    if (!this.#isMapped) return new HeadWithLines(head, lines);
    const { client, upstream } = this.#mapping(head, address);
    const path = replacePrefix(head.path, client.prefix, upstream.prefix);
    return { method: head.method, path, host: upstream.host, lines };
  }

  /** Changes the response in place. */
  response(response: ResponseHead, head: RequestHead, address: UpstreamAddress): void {
    if (this.#isMapped || (response.status !== 200 && response.fields.has('location')))
      response.fields = this.#reverseAll(response.lines, this.#mapping(head, address));
    if (this.responseHeaders !== null)
      response.fields = this.responseHeaders.ofUpstream(response.status, response.fields, head);
  }

  #reverseAll(lines: readonly string[], mapping: UrlMapping): HeaderLines {
    return HeaderLines.ofList(
      lines.map((part, at) => (at % 2 === 0 ? part : this.#reverse(lines[at - 1] ?? '', part, mapping))),
    );
  }

  #reverse(spelled: string, value: string, mapping: UrlMapping): string {
    const name = spelled.toLowerCase();
    if (name === 'set-cookie' && this.#isMapped) return reverseCookie(value, mapping);
    if (this.#plan.keepsRedirects) return value;
    if (name === 'location' || name === 'content-location') return reverseUrl(value, mapping);
    return name === 'refresh' ? value.replace(/(?<=url=['"]?)[^'"]+/i, (url) => reverseUrl(url, mapping)) : value;
  }

  #mapping(head: RequestHead, { urlHost, hosts, endpoint }: UpstreamAddress): UrlMapping {
    const { paths, upstreamHost, upstreamPath } = this.#plan;
    const prefix = matchedPrefix(paths, head.path);
    const host = upstreamHost === hostOfUpstream ? urlHost : (upstreamHost ?? head.host);
    return {
      client: { isSecure: usesTls(head), host: head.forwardedHost, prefix },
      upstream: { isSecure: endpoint.tls !== null, host, prefix: upstreamPath ?? prefix },
      addresses: hosts,
    };
  }
}
