import type { RequestId, SessionId } from '@limpet/core';
import { ByteRange } from '../connection/bytes.ts';
import type { Downstream, DownstreamListener } from '../http/downstream.ts';
import { HeaderLines } from '../http/header-lines.ts';
import { emptyBody } from '../http/request-body.ts';
import type { RequestHead } from '../http/request-head.ts';
import type { NodeConnections } from '../upstream/upstream-connections.ts';
import type { AttemptInfo } from './internal-lines.ts';
import { type NodeContext, NodeRouter } from './node-router.ts';
import { ProxyRequest } from './request.ts';
import type { FinalResult } from './results.ts';

/** A request without a client connection, for the simulator. */
export interface InternalRequest {
  readonly id: RequestId;
  readonly session: SessionId | null;
  readonly method: string;
  readonly path: string;
  readonly declared: boolean;
}

/** Makes an attempt in place of `Attempt`, and ends it with `request.attemptEnded`. */
export type SendToNode = (to: NodeConnections, info: AttemptInfo, request: ProxyRequest) => void;

/** Runs the retry loop for such a request. Rejects if the loop throws. */
export function forwardInternalRequest(
  context: NodeContext,
  own: InternalRequest,
  send: SendToNode | null = null,
  down = new NullDownstream(),
): Promise<FinalResult> {
  return new Promise((resolve, reject) => {
    const request = new ProxyRequest(context, headOf(own), emptyBody, down, (_, end) =>
      end.kind === 'cut' && 'error' in end ? reject(end.error) : resolve(end),
    );
    request.idBytes = ByteRange.of(own.id);
    request.session = own.session;
    request.declared = own.declared;
    request.forward(
      send === null ? new NodeRouter(context, request, null) : new SimulatedRouter(context, request, send),
    );
  });
}

class SimulatedRouter extends NodeRouter {
  readonly #send: (to: NodeConnections, info: AttemptInfo) => void;

  constructor(context: NodeContext, request: ProxyRequest, send: SendToNode) {
    super(context, request, null);
    this.#send = (to, info) => send(to, info, request);
  }

  protected override sendTo(to: NodeConnections, info: AttemptInfo): void {
    this.#send(to, info);
  }
}

const headOf = ({ method, path }: InternalRequest): RequestHead => ({
  kind: 'head',
  method,
  path,
  host: 'localhost',
  forwardedHost: 'localhost',
  lines: HeaderLines.ofList([]),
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
