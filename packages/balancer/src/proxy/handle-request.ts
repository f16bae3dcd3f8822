import type { ErrorCode } from '@limpet/core';
import { type Downstream, sendPage } from '../http/downstream.ts';
import { allowedMethods, renderPage } from '../http/page.ts';
import type { HeadOptions, RefusedRequest, RequestHead } from '../http/request-head.ts';
import { type BodySource, readBody } from '../http/upload.ts';
import { liveBodyMs } from '../limits/limits.ts';
import { warnOfLimit } from '../log/limit-warnings.ts';
import { WaitBudget } from '../state/cluster-state.ts';
import { RequestContext } from '../state/request-context.ts';
import type { LoggedRequest } from '../telemetry/access-log.ts';
import type { BalancerContext } from './context.ts';
import { isHealthRequest, serveHealth } from './health.ts';
import { followLink, isPinLinkRequest } from './pin-link.ts';
import { sendRedirect } from './redirect.ts';
import { untilRouted } from './route-request.ts';

/** A request as its connection brings it, whatever version of HTTP that speaks. */
export interface IncomingRequest {
  readonly method: string;
  /** Made when it is asked for: most requests get no line in the access log. */
  readonly asked: LoggedRequest;
  /** Its Accept and Expect, for what is said before its head is read. */
  readonly accept: string;
  readonly expect: string | undefined;
  readHead(options: HeadOptions): RequestHead | RefusedRequest;
  readonly body: BodySource;
  readonly down: Downstream;
  /** The port takes further connections: this balancer is not stopping. */
  readonly isOpen: boolean;
  /** It came in plain HTTP and is only told that TLS is spoken on this port; null: it is served. */
  readonly redirectsTo: number | null;
  /** Asks a client for the body it holds back. */
  askForBody(): void;
  /** What comes on the connection after this request is not served, where its end and theirs could be mistaken. */
  beLast(): void;
}

/** Serves a request and notes what has become of it. */
export async function handleRequest(context: BalancerContext, arrival: IncomingRequest): Promise<void> {
  const beganMs = performance.now();
  const way = await pass(context, arrival);
  const { down } = arrival;
  context.traffic.note('careful', down, way, beganMs);
  if (context.accessLog.wants(down.status))
    context.accessLog.write(arrival.asked, 'careful', down, way, performance.now() - beganMs);
}

/**
 * The life of a request: read the head, find the session, read what can be replayed of the body, relay. Null: no worker was
 * asked.
 */
async function pass(context: BalancerContext, arrival: IncomingRequest): Promise<RequestContext | null> {
  const { down, accept, expect } = arrival;
  const isHead = arrival.method === 'HEAD';
  const noNode = (): null => {
    sendPage(down, renderPage('LIMPET_NO_NODE', { accept, outcome: 'not-executed', retryAfter: 1 }), isHead);
    return null;
  };
  const { settings } = context.cluster;
  if (settings === null) return noNode();
  const head = arrival.readHead(settings);
  if (head.kind === 'options') {
    down.head(204, '', ['Allow', allowedMethods]);
    down.end();
    return null;
  }
  if (head.kind === 'refused') {
    // What follows a request that is not understood is not understood either.
    arrival.beLast();
    if (head.limit !== undefined) warnOfLimit(context.log, head.limit);
    sendPage(down, renderPage(head.code, { accept, detail: { what: head.what, method: head.what } }), isHead);
    return null;
  }
  if (head.isLast) arrival.beLast();
  const isHealth = isHealthRequest(head.path, settings.healthPath);
  const isPinLink = isPinLinkRequest(head.path);
  if (isHealth || isPinLink || arrival.redirectsTo !== null) {
    // Without a body it is over with this, and its connection can be kept.
    if (head.framing.kind === 'none') await readBody(arrival.body, head.framing, 0, context.bodies);
    if (isHealth) serveHealth(head, arrival.isOpen && isServing(context), down);
    else if (arrival.redirectsTo !== null) sendRedirect(head, arrival.redirectsTo, down);
    else await followLink(context, head, accept, down);
    return null;
  }
  // Node takes "x, 100-continue" for one, too.
  if (expect !== undefined && expect.toLowerCase() !== '100-continue') {
    sendPage(down, renderPage('LIMPET_EXPECTATION', { accept }), isHead);
    return null;
  }
  const { bodyBytes } = settings.clientLimits;
  const refuseBody = (code: ErrorCode): null => {
    arrival.beLast();
    if (code === 'LIMPET_BODY_TOO_LARGE') warnOfLimit(context.log, 'bodyBytes');
    sendPage(down, renderPage(code, { accept, outcome: 'not-executed' }), isHead);
    return null;
  };
  if (bodyBytes > 0 && head.framing.kind === 'length' && head.framing.bytes > bodyBytes)
    return refuseBody('LIMPET_BODY_TOO_LARGE');
  const waitBudget = new WaitBudget(context.cluster, settings.deadlineMs);
  if (expect !== undefined && head.framing.kind !== 'none') {
    // A client that waits for a 100 is not asked for its body before there is a worker to take it (RFC 9110 §10.1.1).
    const isForNodes = context.pools.choose(head) === null && settings.hasNodes;
    if (isForNodes && !(await waitBudget.until(() => context.cluster.hasHomes))) return noNode();
    arrival.askForBody();
  }
  // What an Idempotency-Key came with is known by its body: that is read first.
  const liveMs = head.key === null ? liveBodyMs : undefined;
  const body = await readBody(arrival.body, head.framing, bodyBytes, context.bodies, liveMs);
  if (body.kind === 'broken') return null;
  if (body.kind === 'too-large') return refuseBody('LIMPET_BODY_TOO_LARGE');
  if (body.kind === 'crowded-out') return refuseBody('LIMPET_REQUEST_TIMEOUT');
  return await untilRouted(
    context,
    new RequestContext(context.cluster.settings ?? settings, head, body, down, waitBudget),
  );
}

/** Whether there is anybody whom a request could be given to. */
const isServing = ({ cluster, pools }: BalancerContext): boolean => cluster.hasHomes || pools.isServing;
