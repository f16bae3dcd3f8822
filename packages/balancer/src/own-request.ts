import { assert, type RequestId, type SessionId } from '@limpet/core';
import { Patience } from './cluster.ts';
import type { Downstream } from './downstream.ts';
import type { End } from './end.ts';
import { Forwarder } from './forwarder.ts';
import { HeaderLines } from './header-lines.ts';
import { type Destination, type NodeContext, NodeRouter, type SendToNode } from './node-router.ts';
import { RequestContext } from './request-context.ts';
import type { RequestHead } from './request-head.ts';
import { emptyBody } from './upload.ts';

/** A request without a client connection: a probe, or one of the simulator. */
export interface OwnRequest {
  readonly id: RequestId;
  readonly session: SessionId | null;
  readonly method: string;
  readonly path: string;
  readonly declared: boolean;
  /** Alternating name and value. */
  readonly lines?: readonly string[];
}

/** Runs the retry loop for such a request, with `send` for its attempts. Rejects if the loop throws. */
export function forwardOwnRequest<To extends Destination>(
  context: NodeContext<To>,
  own: OwnRequest,
  send: SendToNode<To>,
  down = new NoClient(),
): Promise<End> {
  const { cluster } = context;
  const { settings } = cluster;
  assert(settings !== null, 'requests come after the welcome');
  const patience = new Patience(cluster, settings.deadlineMs);
  const request = new RequestContext(settings, headOf(own), emptyBody, down, patience);
  request.id = own.id;
  request.session = own.session;
  request.declared = own.declared;
  return new Promise((resolve, reject) => {
    const router = new NodeRouter(context, request, send, null);
    new Forwarder(context, request, router, {
      requestEnded: (_, end) => (end.kind === 'cut' && 'error' in end ? reject(end.error) : resolve(end)),
    }).start();
  });
}

const headOf = ({ method, path, lines = [] }: OwnRequest): RequestHead => ({
  kind: 'head',
  method,
  path,
  host: 'localhost',
  lines: HeaderLines.ofList(lines),
  framing: { kind: 'none' },
  client: '127.0.0.1 0 http',
  cookie: undefined,
  sessionHeader: undefined,
  accept: '',
  key: null,
  upgrade: [],
  isLast: false,
});

/** Discards the response. */
export class NoClient implements Downstream {
  isGone = false;
  onGone: (() => void) | null = null;
  onDrain: (() => void) | null = null;
  readonly sinceMs = 0;
  readonly bytes = 0;
  readonly status = 0;

  interim(): void {}
  head(): void {}
  flush(): void {}
  write(): boolean {
    return true;
  }
  end(): void {}
  cut(): void {}
}
