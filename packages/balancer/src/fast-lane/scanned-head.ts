import type { ByteRange } from '../bytes/byte-range.ts';
import type { HeaderLines } from '../http/header-lines.ts';
import type { Framing, RequestHead } from '../http/request-head.ts';
import type { RequestFields } from './request-fields.ts';

const noUpgrade: readonly string[] = [];

/** A head of the fast lane. Its target and its lines stay bytes until something reads them. */
export class ScannedHead implements RequestHead {
  readonly kind = 'head';
  readonly method: string;
  readonly pathBytes: ByteRange;
  readonly host: string;
  readonly forwardedHost: string;
  readonly lines: HeaderLines;
  readonly framing: Framing;
  readonly client: string;
  readonly cookie: string | undefined;
  readonly sessionHeader: string | undefined;
  readonly key = null;
  readonly upgrade = noUpgrade;
  readonly isLast: boolean;

  constructor(method: string, pathBytes: ByteRange, fields: RequestFields) {
    this.method = method;
    this.pathBytes = pathBytes;
    this.host = fields.added.host;
    this.forwardedHost = fields.added.forwardedHost;
    this.lines = fields.lines;
    this.framing = fields.framing;
    this.client = fields.added.client;
    this.cookie = fields.cookie?.text;
    this.sessionHeader = fields.sessionHeader?.text;
    this.isLast = fields.isLast;
  }

  get path(): string {
    return this.pathBytes.text;
  }

  get accept(): string {
    return this.lines.all('accept').at(-1) ?? '';
  }
}
