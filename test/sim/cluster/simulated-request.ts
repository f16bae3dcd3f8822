import {
  AffinityMissLog,
  type AttemptInfo,
  ByteRange,
  type Downstream,
  type DownstreamListener,
  emptyBody,
  type FinalResult,
  HeaderLines,
  NodeAffinity,
  NodeAffinityRequest,
  type NodeConnections,
  type NodeContext,
  NodeRouter,
  ProxyRequest,
  type RequestHead,
} from '@limpet/balancer';
import { PinTable, type RequestId, type SessionId } from '@limpet/core';

/** A request without a client connection. */
export interface SimulatedRequest {
  readonly id: RequestId;
  readonly session: SessionId | null;
  readonly method: string;
  readonly path: string;
  readonly declared: boolean;
}

/** Makes an attempt in place of `Attempt`, and ends it with `request.attemptEnded`. */
export type SendToNode = (to: NodeConnections, info: AttemptInfo, request: ProxyRequest) => void;

/** Runs the retry loop for such a request. Rejects if the loop throws. */
export function forwardSimulatedRequest(
  context: NodeContext,
  own: SimulatedRequest,
  send: SendToNode,
  down = new NullDownstream(),
): Promise<FinalResult> {
  return new Promise((resolve, reject) => {
    const request = new ProxyRequest(context, headOf(own), emptyBody, down, (_, end) =>
      end.kind === 'cut' && 'error' in end ? reject(end.error) : resolve(end),
    );
    request.idBytes = ByteRange.of(own.id);
    request.session = own.session;
    request.declared = own.declared;
    request.forward(new SimulatedRouter(context, request, send));
  });
}

class SimulatedRouter extends NodeRouter {
  readonly #send: (to: NodeConnections, info: AttemptInfo) => void;

  constructor(context: NodeContext, request: ProxyRequest, send: SendToNode) {
    // Without settings it pins nobody, so only the session and the load choose the node.
    const affinity = new NodeAffinity(new PinTable(), new AffinityMissLog(context.log), () => {});
    super(context, request, new NodeAffinityRequest(affinity, context, request));
    this.#send = (to, info) => {
      // A simulated worker does not announce the start of a request, so the session's next request must not wait for that.
      const place = request.sessionPermit?.place;
      if (place?.target?.holdsNext) place.moveTo({ ...place.target, holdsNext: false });
      send(to, info, request);
    };
  }

  protected override sendTo(to: NodeConnections, info: AttemptInfo): void {
    this.#send(to, info);
  }
}

const headOf = ({ method, path }: SimulatedRequest): RequestHead => ({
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
