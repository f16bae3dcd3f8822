import { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EarlySocket } from './early-socket.ts';

export interface PublicAddress {
  readonly port: number | null;
  /** In a tested version, the port of the test's balancer. On `port`, the old version serves. */
  readonly testPort?: number | undefined;
  readonly publicHost: string;
  /** Logs a line about one of the app's ports. */
  readonly report: (text: string) => void;
}

/** A balancer listens soon after the first worker is ready. */
const openingMs = 10_000;
const probeEveryMs = 20;
const thisMachine = /^(?:localhost|127\.0\.0\.1|0\.0\.0\.0|::1?)$/;

/**
 * Lets the app call the port on which it believes to listen, as for a self-test or a warm-up. The public port opens only after the first
 * worker is ready, and the app may have asked for another one. So such a connection waits, and then goes to the balancer.
 * An app that listens before it is ready may need the response to get ready, so until then its connections go to `earlySocket`.
 * `askedPort`: the port of the app's server, or null while it has none.
 */
export function connectOwnPort(
  { port, testPort, publicHost, report }: PublicAddress,
  askedPort: () => number | null,
  earlySocket: EarlySocket | null,
): void {
  if (port === null) return;
  const { connect } = Socket.prototype;
  const host = publicHost === '0.0.0.0' || publicHost === '::' ? '127.0.0.1' : publicHost;
  let opening: Promise<void> | null = null;
  let isOpen = false;

  const accepts = (): Promise<boolean> =>
    new Promise((resolve) => {
      const probe = new Socket().on('error', () => resolve(false));
      Reflect.apply(connect, probe, [testPort ?? port, host, () => resolve(Boolean(probe.destroy()))]);
    });
  const awaitOpen = async (): Promise<void> => {
    const endsAtMs = performance.now() + openingMs;
    do isOpen = await accepts();
    while (!isOpen && performance.now() < endsAtMs && (await sleep(probeEveryMs, true)));
    if (!isOpen) report('the app has called its own port, which opens only when the first node is ready');
    opening = null;
  };

  Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
    const asked = askedPort();
    // Node's own callers pass their arguments as one array.
    const [first, ...rest] = Array.isArray(args[0]) ? args[0] : args;
    const options =
      typeof first === 'object' ? first : { port: first, host: rest.find((one) => typeof one === 'string') };
    const isOwn =
      asked !== null &&
      !options?.path &&
      (Number(options?.port) === port || Number(options?.port) === asked) &&
      (options.host === host || thisMachine.test(options.host || 'localhost'));
    if (!isOwn) return Reflect.apply(connect, this, args);
    const onConnect = rest.find((one) => typeof one === 'function');
    const balancer = { ...options, port: testPort ?? port, host };
    // The app's own server has no certificate.
    const isEarly = earlySocket?.isClosed === false && !('encrypted' in this);
    if (isOpen && !isEarly) return Reflect.apply(connect, this, [balancer, onConnect]);
    // Writes and reads then wait for `connect`.
    Object.assign(this, { connecting: true });
    if (!isEarly) opening ??= awaitOpen();
    const target = isEarly ? earlySocket.path.then((path) => ({ ...options, path })) : opening?.then(() => balancer);
    void target?.then((where) => {
      Object.assign(this, { connecting: false });
      try {
        if (!this.destroyed) Reflect.apply(connect, this, [where, onConnect]);
      } catch (error) {
        this.destroy(error as Error);
      }
    });
    return this;
  } as Socket['connect'];
}
