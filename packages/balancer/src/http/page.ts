import { isUtf8 } from 'node:buffer';
import { readErrorPages } from '@limpet/config';
import { type ErrorCode, isSafe, LimpetError, type Outcome, outcomeHeader } from '@limpet/core';

/** A response that Limpet generates. Any client may see it, so it names no worker and no version. */
export interface Page {
  readonly status: number;
  /** Alternating name and value. */
  readonly lines: readonly string[];
  readonly body: Buffer;
}

const titles: { readonly [status: number]: string } = {
  400: 'Bad Request',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  410: 'Gone',
  413: 'Content Too Large',
  414: 'URI Too Long',
  417: 'Expectation Failed',
  422: 'Unprocessable Content',
  426: 'Upgrade Required',
  429: 'Too Many Requests',
  431: 'Request Header Fields Too Large',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  502: 'Bad Gateway',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
  505: 'HTTP Version Not Supported',
  508: 'Loop Detected',
};

/** The reason phrase of a status that Limpet answers with. */
const statusTitle = (status: number): string => titles[status] ?? 'Error';

/** The `Allow` header for every target. The app may support more methods. */
export const allowedMethods = 'GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS';

export interface PageOptions {
  readonly accept: string;
  readonly sitePages?: SitePages | null | undefined;
  readonly outcome?: Outcome;
  /** Of the request that the outcome is about. */
  readonly method?: string;
  readonly detail?: Readonly<Record<string, string>>;
  /** Seconds. Only where it is certain that nothing was executed: some clients repeat a POST on it. */
  readonly retryAfter?: number;
}

/** The page for an error of the table: problem+json (RFC 9457) for programs, HTML for people, by `Accept`. */
export function renderPage(code: ErrorCode, options: PageOptions): Page {
  const error = new LimpetError(code, options.detail);
  const status = error.entry.status ?? 500;
  const title = statusTitle(status);
  const { outcome, sitePages } = options;
  const isHtml = /\btext\/html\b/i.test(options.accept);
  const problem = { type: 'about:blank', title, status, detail: error.message, code, ...(outcome && { outcome }) };
  const body = isHtml
    ? (sitePages?.find(status) ?? Buffer.from(formatHtml(error, status, options)))
    : Buffer.from(`${JSON.stringify(problem)}\n`);
  // A site's page in another encoding names that itself, and a charset here would override it.
  const htmlType = isUtf8(body) ? 'text/html; charset=utf-8' : 'text/html';
  const lines = [
    'Content-Type',
    isHtml ? htmlType : 'application/problem+json',
    'Content-Length',
    String(body.length),
    'Cache-Control',
    'no-store',
  ];
  if (outcome !== undefined) lines.push(outcomeHeader, outcome);
  if (options.retryAfter !== undefined) lines.push('Retry-After', String(options.retryAfter));
  if (status === 405) lines.push('Allow', allowedMethods);
  if (status === 426) lines.push('Upgrade', 'websocket', 'Sec-WebSocket-Version', '13');
  return { status, lines, body };
}

const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);

type VisitorText = readonly [heading: string, advice: string];

const tryAgain: VisitorText = ['This site is not available right now', 'Please try again in a moment.'];
const noPage: VisitorText = ['There is no page at this address', 'Please check the address.'];
const notSaved = 'Your last step was not saved';

/** What a visitor needs to know of an outcome: whether their last step has happened, and what to do next. */
const outcomeTexts: { readonly [outcome in Outcome]: VisitorText } = {
  'not-executed': [tryAgain[0], 'Your last step was not carried out. Please try again in a moment.'],
  unknown: [
    'Something went wrong on our side',
    'Your last step may have been carried out. Please check before you repeat it.',
  ],
  executed: ['Your last step was carried out', 'We could not show you the result. Please check before you repeat it.'],
  gone: [notSaved, 'Your session ended meanwhile. Please sign in again.'],
  overtaken: [
    notSaved,
    'The same data was changed at the same time, perhaps in another tab. Please check, and then repeat it.',
  ],
  running: ['Your last step is still running', 'Please check again in a moment.'],
  'too-large': [notSaved, 'It has more data than this site can keep for your visit.'],
  full: [notSaved, 'This site cannot save it right now. Please try again later.'],
};

const notShown: VisitorText = ['This page cannot be shown right now', 'Please reload it in a moment.'];

/** For a GET or HEAD. That may follow the redirect of a form that was saved, so these say nothing about the visitor's last step. */
const readingTexts: { readonly [outcome in Outcome]?: VisitorText } = {
  gone: ['Your session has ended', 'Please sign in again.'],
  'too-large': ['This page cannot be shown', 'It needs more data than this site can keep for your visit.'],
};

/** The errors of which a visitor should know more than the outcome. */
const errorTexts: { readonly [code in ErrorCode]?: VisitorText } = {
  LIMPET_NOT_ANSWERED: notShown,
  LIMPET_NO_POOL: noPage,
  LIMPET_PRIVATE_PATH: noPage,
  LIMPET_SESSION_BUSY: ['Too many pages are loading at once', 'Please wait a moment, and try again.'],
  LIMPET_SESSION_SCHEMA: ['This site has been updated', 'Please sign in again.'],
  LIMPET_BODY_TOO_LARGE: ['What you sent is too large', 'Please try a smaller file, or less text.'],
  LIMPET_HEADERS_TOO_LARGE: ['Your browser sent too much data', 'Deleting the cookies of this site usually helps.'],
  LIMPET_TARGET_TOO_LONG: ['This address is too long', 'Please check the link that led you here.'],
  LIMPET_REQUEST_TIMEOUT: ['Your request took too long to arrive', 'Please check your connection, and try again.'],
  LIMPET_LINK_ENDED: ['This link has expired or is incomplete', 'Please ask its sender for a new one.'],
  LIMPET_LINK_CLOSED: ['The target of this link is unavailable', 'Your session has not changed.'],
  LIMPET_LINK_TOO_EARLY: [
    'This link needs a session',
    'Please sign in or use the site first, then follow the link again.',
  ],
};

/** These replace the heading of the outcome, and keep its advice. */
const headings: { readonly [code in ErrorCode]?: string } = {
  LIMPET_NO_ANSWER: 'This site took too long to respond',
  LIMPET_MAINTENANCE: 'This site is closed for maintenance',
  LIMPET_REFUSED: 'This page is not available right now',
};

function describeOutcome(code: ErrorCode, { outcome, method = '' }: PageOptions): VisitorText {
  if (code === 'LIMPET_MAINTENANCE')
    return [tryAgain[0], `${isSafe(method) ? '' : 'Your last step was not carried out. '}Please come back later.`];
  if (outcome === undefined) return tryAgain;
  return isSafe(method) ? (readingTexts[outcome] ?? notShown) : outcomeTexts[outcome];
}

const style =
  ':root{color-scheme:light dark}body{font:1.1rem/1.5 system-ui,sans-serif;max-width:34rem;margin:15vh auto;padding:0 1rem}h1{font-size:1.5rem}small{opacity:.7}';

/** Limpet's own page. The error's code at its end leads the site's operator to the cause. */
function formatHtml({ code, message }: LimpetError, status: number, options: PageOptions): string {
  const { outcome } = options;
  const isServerFault = status >= 500 || outcome === 'gone' || outcome === 'overtaken' || outcome === 'running';
  const general: VisitorText = isServerFault
    ? describeOutcome(code, options)
    : ['This site cannot accept your request', `The reason: ${message}.`];
  const [heading, advice] = errorTexts[code] ?? [headings[code] ?? general[0], general[1]];
  // A link, never a form or a reload: following it repeats nothing.
  return `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${heading}</title><style>${style}</style>
<h1>${heading}</h1><p>${escapeHtml(advice)}</p><p><a href="/">Go to the home page</a></p><p><small>Error ${status}, ${code}</small></p></html>
`;
}

/** The folder is read again at an error after this time, so that an edit or a new release needs no restart. */
const rereadMs = 1_000;

/** The site's own error pages. They are kept in memory, because errors come when files may be gone or descriptors used up. */
export class SitePages {
  readonly #folder: string;
  #pages: ReadonlyMap<string, Buffer> = new Map();
  #readAtMs = 0;

  constructor(folder: string) {
    this.#folder = folder;
    this.#read();
  }

  /** The page with the most specific name for this status, or null. */
  find(status: number): Buffer | null {
    if (performance.now() - this.#readAtMs >= rereadMs) this.#read();
    const names = [`${status}`, `${Math.floor(status / 10)}x`, `${Math.floor(status / 100)}xx`];
    return names.map((name) => this.#pages.get(name)).find(Boolean) ?? null;
  }

  #read(): void {
    this.#readAtMs = performance.now();
    try {
      this.#pages = readErrorPages(this.#folder);
    } catch {
      // The start and each reload refuse such a folder. In between, as while a release is replaced, the last pages stay in use.
    }
  }
}

/** A whole response as bytes, for sockets that have no ServerResponse: those of broken requests and of CONNECT. */
export function formatPage(page: Page, isHead: boolean): Buffer {
  let head = `HTTP/1.1 ${page.status} ${statusTitle(page.status)}\r\n`;
  for (let at = 0; at + 1 < page.lines.length; at += 2) head += `${page.lines[at]}: ${page.lines[at + 1]}\r\n`;
  const bytes = Buffer.from(`${head}Connection: close\r\n\r\n`, 'latin1');
  return isHead ? bytes : Buffer.concat([bytes, page.body]);
}
