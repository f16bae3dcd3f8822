import cluster from 'node:cluster';
import { Server as HttpServer } from 'node:http';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { Server } from 'node:net';
import { LimpetError } from '@limpet/core';
import { keepFraming } from '../http/app-server.ts';
import { adaptExpress, adaptFastify } from '../http/proxy-trust.ts';
import { AppListener, type AppListenerOptions } from './app-listener.ts';
import { nativeListen } from './app-socket.ts';
import type { EarlySocket } from './early-socket.ts';
import { readListenArguments } from './listen-arguments.ts';
import { connectOwnPort, type PublicAddress } from './own-port.ts';

export interface ListenPatchOptions extends AppListenerOptions, PublicAddress {
  /** Null if the app is ready as soon as it listens. */
  readonly earlySocket: EarlySocket | null;
  /** Called with the error for an unsupported call, before it is thrown to the app. */
  readonly refused: (error: LimpetError) => void;
}

/** Takes over every `listen` of a TCP port in this process, and refuses what cannot work behind the balancer. */
export function patchListen(
  options: ListenPatchOptions,
): Pick<AppListener, 'acceptBeforeReady' | 'renew' | 'askedPort'> {
  const listener = new AppListener(options);
  const refuse = (error: LimpetError): never => {
    options.refused(error);
    throw error;
  };
  Server.prototype.listen = function listen(this: Server, ...args: unknown[]): Server {
    const asked = readListenArguments(args);
    // If the server is already listening, Node throws its usual error.
    if (asked.kind === 'other' || this.listening) return Reflect.apply(nativeListen, this, args);
    const module = this instanceof HttpServer ? null : moduleOf(this);
    if (module !== null && !isService(this, asked.port, options.port))
      refuse(new LimpetError('LIMPET_APP_TLS', { module, port: asked.port }));
    listener.listen(this, asked, args);
    return this;
  } as Server['listen'];
  const { close: nativeClose } = Server.prototype;
  Server.prototype.close = function close(this: Server, ...args): Server {
    listener.closing(this);
    return nativeClose.apply(this, args);
  };
  connectOwnPort(options, () => listener.askedPort, options.earlySocket);
  keepFraming();
  meetExpress();
  adaptFastify();
  cluster.fork = () => refuse(new LimpetError('LIMPET_APP_CLUSTER'));
  // Without this, `import { fork } from 'node:cluster'` would still get the original.
  syncBuiltinESMExports();
  return listener;
}

/** Detects Express apps when they are added to a server, before a library such as socket.io wraps them. */
function meetExpress(): void {
  const { on } = HttpServer.prototype;
  const adding = function meet(this: HttpServer, event: string, listener: (...args: unknown[]) => void): HttpServer {
    if (event === 'request') adaptExpress(listener);
    return Reflect.apply(on, this, [event, listener]);
  };
  Object.assign(HttpServer.prototype, { on: adding, addListener: adding });
}

/** Recognizes a gRPC server, which listens for streams only, on a port of its own. */
const isService = (server: Server, port: number, publicPort: number | null): boolean =>
  port !== publicPort && server.listenerCount('stream') > 0 && server.listenerCount('request') === 0;

/** Returns null for a raw TCP or TLS server. */
function moduleOf(server: Server): 'https' | 'http2' | null {
  for (let proto: object | null = server; proto !== null; proto = Object.getPrototypeOf(proto)) {
    const name: unknown = proto.constructor?.name;
    if (name === 'Http2Server' || name === 'Http2SecureServer') return 'http2';
  }
  // Loaded here only: TLS is expensive to load, and every process of the cluster would pay for it.
  const https: typeof import('node:https') = createRequire(import.meta.url)('node:https');
  return server instanceof https.Server ? 'https' : null;
}
