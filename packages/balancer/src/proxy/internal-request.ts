import { assert, type RequestId, type SessionId } from '@limpet/core';
import { ByteRange } from '../bytes/byte-range.ts';
import type { Downstream, DownstreamListener } from '../http/downstream.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { RequestHead } from '../http/request-head.ts';
import { emptyBody } from '../http/upload.ts';
import { WaitBudget } from '../state/cluster-state.ts';
import { RequestContext } from '../state/request-context.ts';
import type { FinalResult } from './final-result.ts';
import { Forwarder } from './forwarder.ts';
import { type NodeContext, type NodeEndpoint, NodeRouter, type SendToNode } from './node-router.ts';

/** A request without a client connection: a probe, or one of the simulator. */
export interface InternalRequest {
  readonly id: RequestId;
  readonly session: SessionId | null;
  readonly method: string;
  readonly path: string;
  readonly declared: boolean;
  /** Alternating name and value. */
  readonly lines?: readonly string[];
}

/** Runs the retry loop for such a request, with `send` for its attempts. Rejects if the loop throws. */
export function forwardInternalRequest<To extends NodeEndpoint>(
  context: NodeContext<To>,
  own: InternalRequest,
  send: SendToNode<To>,
  down = new NullDownstream(),
): Promise<FinalResult> {
  const { cluster } = context;
  const { settings } = cluster;
  assert(settings !== null, 'requests come after the welcome');
  const waitBudget = new WaitBudget(cluster, settings.deadlineMs);
  const request = new RequestContext(settings, headOf(own), emptyBody, down, waitBudget);
  request.idBytes = ByteRange.of(own.id);
  request.session = own.session;
  request.declared = own.declared;
  return new Promise((resolve, reject) => {
    const router = new NodeRouter(context, request, send, null);
    new Forwarder(context, request, router, {
      requestEnded: (_, end) => (end.kind === 'cut' && 'error' in end ? reject(end.error) : resolve(end)),
    }).start();
  });
}

const headOf = ({ method, path, lines = [] }: InternalRequest): RequestHead => ({
  kind: 'head',
  method,
  path,
  host: 'localhost',
  forwardedHost: 'localhost',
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
export class NullDownstream implements Downstream {
  isGone = false;
  listener: DownstreamListener | null = null;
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
