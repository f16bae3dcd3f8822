import { type EventEmitter, errorMonitor } from 'node:events';
import { existsSync } from 'node:fs';
import { Server as HttpServer } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import { LimpetError, type ServerSettings } from '@limpet/core';
import { readyCheckMark } from '@limpet/session';
import {
  type ConnectionOrigin,
  fromBalancerUnless,
  type InterceptedServer,
  interceptServer,
  type ServerInterceptor,
} from '../http/app-server.ts';
import { divertSettings } from '../http/server-settings.ts';
import { presentPeer } from '../http/shared-socket.ts';
import { vitePattern } from '../process/app-modules.ts';
import { type AppSocketPath, beginServer, nativeListen, openServer, passConnection } from './app-socket.ts';
import type { ExtraPortAddress, ExtraPorts } from './extra-ports.ts';
import type { ListenRequest } from './listen-arguments.ts';
import { presentAddress, requestedAddress } from './requested-address.ts';
import { SiteChoice } from './site-choice.ts';

type RequestedPort = Extract<ListenRequest, { kind: 'port' }>;

/** A server that opens later than this after the start of the process is not the site. */
const lateSiteMsMax = 60_000;

/** A server that is, or may become, the one that receives the balancer's requests. */
interface ServerCandidate {
  readonly server: HttpServer;
  readonly asked: AddressInfo;
  /** As the app passed it. Null means all addresses. */
  readonly host: string | null;
  /** Its private socket path. Null until it has one, as for a server that asked for port 0. */
  privatePath: string | null;
  /** Passes the connections of the node's socket to a server that does not listen there itself. */
  feeder: Server | null;
}

/** Call within `listen`. Vite's server for hot reloading answers every request with 426, and listens before the site does. */
const isViteSocket = (server: Server): boolean =>
  String(server.listeners('request')).includes('426') && vitePattern.test(String(new Error().stack));

/** How long an app that has not served yet may be without a server. */
const reopenAtStartMs = 5_000;

export interface AppListenerOptions {
  readonly appSocket: AppSocketPath;
  readonly interceptor: ServerInterceptor;
  /** The public port, null when the environment names none. */
  readonly port: number | null;
  /** How long the choice waits for a better server, if nothing suggests that one will come. */
  readonly graceMs: number;
  /** How long it waits if one is expected. */
  readonly longWaitMs?: number;
  readonly choice?: SiteChoice;
  /** Logs a line that one worker of the cluster says for all. `subject`: a word that stands for the line. */
  readonly reportOnce?: (subject: string, text: string) => void;
  /** Called when a server listens on the node's socket, and again if a better candidate replaces it. */
  readonly chosen: (server: HttpServer) => void;
  /** Called with the settings that the app has chosen for that server, and again when they change. */
  readonly configured?: (settings: ServerSettings) => void;
  /** Called when the app has closed that server, and has opened no other. */
  readonly closed?: () => void;
  /** Called when another server takes the place of a closed one that had served. */
  readonly replaced?: () => void;
  /** Called if only `--app-port` can say which server is the site. The app must not serve on. */
  readonly ambiguous?: (error: LimpetError) => void;
  /** Called when Vite opens a port of its own for hot reloading. */
  readonly hotReloads?: () => void;
  /** Logs a line about one of the app's ports. */
  readonly report: (text: string) => void;
  /** Opens the app's other ports at the requested addresses. Without it they are open only on free loopback ports. */
  readonly ownPorts?: ExtraPorts | null;
}

/**
 * Chooses the site, the server that receives the balancer's requests: the `http.Server` that asks for the public port or for `--app-port`,
 * else the first that asks for a fixed port, else the first that asks for port 0.
 *
 * A better candidate may follow the first `listen`, because an app may open its metrics port and then wait for its database. So each listens
 * on a private path at once, synchronously as in Node, and `SiteChoice` says how long it has to wait.
 */
export class AppListener {
  readonly #options: AppListenerOptions;
  readonly #candidates = new Set<ServerCandidate>();
  readonly #lastResort = new Set<ServerCandidate>();
  readonly #direct = new WeakSet<Socket>();
  readonly #fed = new WeakSet<Socket>();
  /** A server stays intercepted when it is closed and reopened. */
  readonly #interceptors = new WeakMap<Server, InterceptedServer>();
  readonly #choice: SiteChoice;
  /** The addresses of all HTTP servers that have not been closed. */
  readonly #ports = new Map<Server, ExtraPortAddress>();
  #app: ServerCandidate | null = null;
  /** Pass the connections of the node's further sockets to `#app`. */
  #furtherSockets: Server[] = [];
  /** A balancer has connected to one of the app's servers. */
  #hasServed = false;
  /** The site that the app has closed after it had served. */
  #closed: Server | null = null;

  constructor(options: AppListenerOptions) {
    this.#options = options;
    this.#choice = options.choice ?? new SiteChoice({ publicPort: options.port });
  }

  /** The fixed port that the app's server has asked for. Before the choice, that of the first candidate. */
  get askedPort(): number | null {
    const [first] = this.#candidates;
    return (this.#app ?? first)?.asked.port || null;
  }

  /** Replaces `net.Server.listen` for TCP ports. */
  listen(server: Server, asked: RequestedPort, args: readonly unknown[]): void {
    const first = [this.#app, ...this.#candidates].find((candidate) => candidate?.asked.port === asked.port);
    if (asked.port !== 0 && !this.#choice.isSite(asked.port) && isViteSocket(server)) {
      this.#options.hotReloads?.();
      this.#move(server, asked);
      return;
    }
    if (server instanceof HttpServer) {
      this.#ports.set(server, asked);
      if (this.#refuseLate(asked.port)) return;
    } else if (!first && this.#choice.isSite(asked.port)) {
      // A check for a free port, as by detect-port, opens a TCP server and reads the port from its address.
      presentAddress(server, requestedAddress(asked.host, asked.port));
    } else Reflect.deleteProperty(server, 'address');
    if (asked.port === 0) {
      Reflect.apply(nativeListen, server, args);
      if (server instanceof HttpServer) this.#resort(server, asked);
    } else if (!(server instanceof HttpServer)) this.#move(server, asked);
    else if (first) this.#hide(server, asked, first.server);
    else if (this.#choice.isSite(asked.port)) this.#stand(server, asked);
    else if (this.#app !== null) {
      this.#move(server, asked);
      this.#publishChoice(this.#app);
    } else if (this.#choice.isOther(asked.port)) {
      this.#move(server, asked);
      this.#later(() => this.#reportWaiting(asked.port), this.#longWaitMs);
    } else this.#stand(server, asked);
  }

  /** Whether a further server casts doubt on the one that serves. A server on PORT simply takes its place. */
  #refuseLate(port: number): boolean {
    const isStart = performance.now() < lateSiteMsMax;
    return this.#app !== null && isStart && !this.#choice.isSite(port) && this.#refuseAmbiguous(this.#app);
  }

  /** `site`: the server that gets the users' requests, or is about to. True if the app has been refused. */
  #refuseAmbiguous({ asked: { port }, host }: ServerCandidate): boolean {
    const ports = this.#choice.findAmbiguous({ port, host }, [...this.#ports.values()]);
    if (ports !== null) this.#options.ambiguous?.(new LimpetError('LIMPET_APP_AMBIGUOUS', ports));
    return ports !== null;
  }

  /** Passes a connection to the site without admission, because the worker is no member yet. */
  acceptBeforeReady(socket: Socket): void {
    if (this.#app === null) return void socket.destroy();
    this.#direct.add(socket);
    Reflect.set(socket, readyCheckMark, true);
    presentPeer(socket, this.#app.asked.port);
    this.#app.server.emit('connection', socket);
  }

  /**
   * Call for every `close` of a server. Its `close` event would come only after the last connection, which an open stream delays for ever.
   * The app has a moment to listen again, and longer during its start, when it may replace a placeholder with its real server.
   */
  closing(server: Server): void {
    const isApp = this.#app?.server === server;
    this.#ports.delete(server);
    // The port is free from now on, as in Node.
    for (const candidate of [this.#app, ...this.#candidates]) if (candidate?.server === server) this.#leave(candidate);
    if (!isApp) return;
    if (this.#hasServed) this.#closed = server;
    const check = (): void => {
      if (this.#app === null && this.#candidates.size === 0 && !server.listening) this.#options.closed?.();
    };
    this.#later(check, this.#hasServed ? this.#options.graceMs : reopenAtStartMs);
  }

  /** Recreates the node's socket if its file was deleted. */
  async renew(): Promise<void> {
    const { appSocket } = this.#options;
    const candidate = this.#app;
    if (candidate === null || existsSync(appSocket.path)) return;
    const path = appSocket.makePrivate();
    const feeder = await openServer({ path }, (socket) => this.#feed(candidate, socket));
    candidate.feeder?.close();
    candidate.feeder = feeder;
    appSocket.publish(path);
    this.#openFurtherSockets(candidate);
  }

  #feed({ server }: ServerCandidate, socket: Socket): void {
    this.#fed.add(socket);
    passConnection(server, socket);
  }

  /** The balancers use only those that exist, so one that cannot be opened is no error. */
  #openFurtherSockets(candidate: ServerCandidate): void {
    this.#closeFurtherSockets();
    this.#furtherSockets = this.#options.appSocket.furtherPaths.map((path) =>
      beginServer({ path }, (socket) => this.#feed(candidate, socket)).on('error', () => {}),
    );
  }

  #closeFurtherSockets(): void {
    for (const server of this.#furtherSockets.splice(0)) server.close();
  }

  /** A second server on the port of a candidate. Fastify opens one each for ::1 and 127.0.0.1, with the same handler. */
  #hide(server: HttpServer, asked: RequestedPort, first: HttpServer): void {
    this.#listenPrivately(server, asked, () => {
      const [handlers, firstHandlers] = [server.listeners('request'), first.listeners('request')];
      if (handlers.length > 0 && handlers.every((handler) => firstHandlers.includes(handler))) return;
      const port = asked.port === this.#options.port ? `PORT (${asked.port})` : `port ${asked.port}`;
      const text = `two servers of the app listen on ${port}. The first gets all requests, and the second gets none. Give the second a port of its own, or attach it to the first`;
      this.#reportOnce(`twice-${asked.port}`, text);
    });
  }

  get #longWaitMs(): number {
    return this.#options.longWaitMs ?? this.#options.graceMs;
  }

  #reportOnce(subject: string, text: string): void {
    if (this.#options.reportOnce === undefined) this.#options.report(text);
    else this.#options.reportOnce(subject, text);
  }

  #reportWaiting(port: number, limit = ''): void {
    if (this.#app !== null) return;
    const remedy = port === 0 ? '' : `. If port ${port} is the site, start Limpet with --app-port ${port}`;
    const text = `the app listens on ${port === 0 ? 'a free port' : `port ${port}`}, and Limpet waits${limit} for its site on ${this.#choice.expected}${remedy}`;
    // One subject for all ports, because an app may give each worker its own.
    this.#reportOnce('waiting', text);
  }

  /** Calls `choose` after `graceMs`, or after the long wait if a better server than the one on this port is expected. */
  #chooseLater(port: number, graceMs: number, choose: () => void): void {
    this.#later(() => {
      const role = this.#app === null ? this.#choice.roleOf(port) : 'other';
      if (role === 'likely') choose();
      if (role !== 'unlikely') return;
      this.#reportWaiting(port, ` up to ${this.#longWaitMs / 1_000} s`);
      // Another worker may show the site meanwhile.
      this.#later(() => this.#choice.isOther(port) || choose(), this.#longWaitMs);
    }, graceMs);
  }

  /** Records the choice for later workers, and says so if it is an assumption. */
  #publishChoice({ asked: { port } }: ServerCandidate): void {
    const others = [...new Set([...this.#ports.values()].map((one) => one.port))].filter((other) => other !== port);
    this.#choice.record(port, others);
    const fixed = others.filter((other) => other !== 0);
    if (this.#choice.isSite(port) || port === 0 || fixed.length === 0) return;
    const text = `the app has servers on the ports ${[port, ...fixed].join(', ')}, and none on PORT. Limpet assumes that port ${port} is the site. To choose another, start Limpet with --app-port ${fixed[0]}`;
    this.#reportOnce(`site-${port}-${fixed.length}`, text);
  }

  #stand(server: HttpServer, asked: RequestedPort): void {
    const address = requestedAddress(asked.host, asked.port);
    const candidate: ServerCandidate = { server, asked: address, host: asked.host, privatePath: null, feeder: null };
    this.#candidates.add(candidate);
    server.once('close', () => this.#leave(candidate));
    this.#intercept(server, asked.port, fromBalancerUnless(this.#direct));
    this.#listenPrivately(server, asked, (path) => {
      candidate.privatePath = path;
      const chooseIfFirst = (): void => {
        if (this.#app === null && this.#candidates.has(candidate)) this.#choose(candidate);
      };
      if (this.#choice.isSite(asked.port)) this.#choose(candidate);
      else this.#chooseLater(asked.port, this.#options.graceMs, chooseIfFirst);
    });
  }

  #intercept(server: HttpServer, port: number, originOf: (socket: Socket) => ConnectionOrigin): void {
    const known = this.#interceptors.get(server);
    if (known !== undefined) {
      Object.assign(known, { port, originOf });
      return;
    }
    const served = (): void => {
      this.#hasServed = true;
    };
    const intercepted: InterceptedServer = { port, originOf, served };
    this.#interceptors.set(server, intercepted);
    interceptServer(server, this.#options.interceptor, intercepted);
  }

  /** Lets the connections of a former candidate bypass admission. */
  #standAside(server: Server): void {
    const known = this.#interceptors.get(server);
    if (known !== undefined) known.originOf = () => 'direct';
  }

  #resort(server: HttpServer, asked: RequestedPort): void {
    this.#standAside(server);
    const address = requestedAddress(asked.host, 0);
    const candidate: ServerCandidate = { server, asked: address, host: asked.host, privatePath: null, feeder: null };
    this.#lastResort.add(candidate);
    server.once('close', () => this.#leave(candidate));
    // Wait twice as long: a server that asked for a fixed port is preferred to one on port 0.
    server.once('listening', () => this.#chooseLater(0, 2 * this.#options.graceMs, () => this.#chooseLastResort()));
  }

  #later(act: () => void, ms: number): void {
    setTimeout(act, ms).unref();
  }

  #choose(candidate: ServerCandidate): void {
    const { appSocket, chosen } = this.#options;
    if (this.#refuseAmbiguous(candidate)) return;
    const before = this.#app;
    this.#app = candidate;
    if (this.#closed !== null && this.#closed !== candidate.server) this.#options.replaced?.();
    this.#closed = null;
    this.#candidates.delete(candidate);
    divertSettings(
      candidate.server,
      (settings) => this.#app?.server === candidate.server && this.#options.configured?.(settings),
    );
    if (candidate.privatePath !== null) appSocket.publish(candidate.privatePath);
    this.#openFurtherSockets(candidate);
    const exposed = [...this.#candidates].map((other) => this.#expose(other));
    this.#candidates.clear();
    if (before !== null) exposed.push(this.#expose(before));
    this.#publishChoice(candidate);
    void Promise.all(exposed).then(() => chosen(candidate.server));
  }

  /** The app's only server asked for port 0. It keeps its port but refuses connections there, and gets those of the node's socket. */
  #chooseLastResort(): void {
    const [candidate] = this.#lastResort;
    if (candidate === undefined || this.#app !== null || this.#candidates.size > 0) return;
    this.#lastResort.delete(candidate);
    const path = this.#options.appSocket.makePrivate();
    const address = candidate.server.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    this.#intercept(candidate.server, port, (socket) => {
      if (this.#fed.has(socket)) return 'balancer';
      if (this.#direct.has(socket)) return 'direct';
      // A direct connection would bypass the balancer and admission.
      return this.#app === candidate ? 'refused' : 'direct';
    });
    openServer({ path }, (socket) => this.#feed(candidate, socket)).then(
      (feeder) => {
        if (this.#app !== null || !candidate.server.listening) return feeder.close();
        candidate.feeder = feeder;
        candidate.privatePath = path;
        return this.#choose(candidate);
      },
      (error: Error) => this.#options.report(`the socket ${path} cannot be opened: ${error.message}`),
    );
  }

  /** Makes a candidate that was not chosen reachable on a free loopback port. */
  async #expose(candidate: ServerCandidate): Promise<void> {
    candidate.feeder?.close();
    if (candidate.asked.port === 0) return;
    try {
      const accept = (socket: Socket): void => {
        this.#direct.add(socket);
        candidate.server.emit('connection', socket);
      };
      const forwarder = await openServer({ port: 0, host: '127.0.0.1' }, accept);
      const address = forwarder.address() as AddressInfo;
      presentAddress(candidate.server, address);
      if (candidate.server.listening) candidate.server.once('close', () => forwarder.close());
      else forwarder.close();
      candidate.server.closeIdleConnections();
      this.#reportMoved(candidate.asked.port, address.port);
      this.#claim(candidate.server, { port: candidate.asked.port, host: candidate.host }, accept);
    } catch (error) {
      this.#options.report(`port ${candidate.asked.port} of the app cannot be opened in this worker: ${String(error)}`);
    }
  }

  #move(server: Server, asked: RequestedPort): void {
    this.#standAside(server);
    // Prepended, because an app that only checks the port closes the server in its own listener.
    server.prependOnceListener('listening', () =>
      this.#reportMoved(asked.port, (server.address() as AddressInfo).port),
    );
    const { backlog, signal } = asked;
    const where = { port: 0, host: '127.0.0.1', ...(backlog && { backlog }), ...(signal && { signal }) };
    this.#claim(server, asked, (socket) => void server.emit('connection', socket));
    Reflect.apply(nativeListen, server, [where, ...(asked.callback ? [asked.callback] : [])]);
  }

  /** The balancer listens on the public port. */
  #claim(server: Server, { port, host }: ExtraPortAddress, accept: (socket: Socket) => void): void {
    if (port !== this.#options.port) this.#options.ownPorts?.claim(server, { port, host }, accept);
  }

  #reportMoved(asked: number, port: number): void {
    if (port !== asked) this.#options.report(`port ${asked} of the app is 127.0.0.1:${port} in this worker`);
  }

  #listenPrivately(server: HttpServer, asked: RequestedPort, listens: (path: string) => void): void {
    const path = this.#options.appSocket.makePrivate();
    presentAddress(server, requestedAddress(asked.host, asked.port));
    // Prepended, so that the node's socket is open when the app's own listener runs.
    const onListening = (): void => listens(path);
    server.prependOnceListener('listening', onListening);
    // `errorMonitor` does not handle the error, so an unhandled one still ends the app.
    (server as EventEmitter).once(errorMonitor, () => server.removeListener('listening', onListening));
    const { backlog, signal } = asked;
    const where = { path, ...(backlog && { backlog }), ...(signal && { signal }) };
    Reflect.apply(nativeListen, server, [where, ...(asked.callback ? [asked.callback] : [])]);
  }

  #leave(candidate: ServerCandidate): void {
    this.#candidates.delete(candidate);
    this.#lastResort.delete(candidate);
    candidate.feeder?.close();
    if (this.#app !== candidate) return;
    this.#app = null;
    this.#closeFurtherSockets();
  }
}
