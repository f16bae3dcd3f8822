import { Socket } from 'node:net';
import { createSecureContext, type SecureContext, type Server, TLSSocket, type TlsOptions } from 'node:tls';
import type { CertificateFiles, CertificateValidity } from '@limpet/core';
import { type CertificatePair, Certificates, forwardSecretCiphers, stampOf, tlsVersionMin } from '@limpet/transport';
import { certificateCheckMs, handshakeMs, tlsSessionMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';

/** A constant, so that every balancer can resume a TLS session. Node's default depends on the process's arguments. */
const sessionIdContext = 'limpet';

export interface TlsSettings {
  readonly tls: readonly CertificateFiles[];
  readonly http2: boolean;
  /** Null: suites with forward secrecy. */
  readonly tlsCiphers: string | null;
  /** 48 bytes that all balancers share; null: this balancer uses its own key. */
  readonly ticketKey: Buffer | null;
}

/** TLS termination: selects certificates by SNI, and reloads changed files without a restart. */
export class Tls {
  readonly #files: readonly CertificateFiles[];
  /** HTTP/2 is offered by ALPN. */
  readonly hasHttp2: boolean;
  readonly #ciphers: string;
  readonly #log: Logger;
  #certificates: Certificates;
  /** Of the certificates other than the first. They are made anew when the files or the ticket key change. */
  readonly #contexts = new Map<CertificatePair, SecureContext>();
  #stamp: string;
  #isRefused = false;
  #ticketKey: Buffer | null;
  #server: Server | null = null;
  #timer: NodeJS.Timeout | null = null;

  /** Throws LIMPET_TLS. */
  constructor({ tls: files, http2, tlsCiphers, ticketKey }: TlsSettings, log: Logger) {
    this.#files = files;
    this.hasHttp2 = http2;
    this.#ticketKey = ticketKey;
    this.#ciphers = tlsCiphers ?? forwardSecretCiphers();
    this.#log = log;
    this.#stamp = stampOf(files);
    this.#certificates = new Certificates(files);
  }

  get options(): TlsOptions {
    return {
      ...this.#optionsOf(this.#certificates.first),
      handshakeTimeout: handshakeMs,
      ALPNProtocols: this.#protocols,
      // The callback interrupts each handshake.
      ...(this.#files.length > 1 && { SNICallback: (name, done) => done(null, this.#contextFor(name)) }),
    };
  }

  /** Of the certificates in use. A refused file leaves the previous ones here. */
  get validities(): readonly CertificateValidity[] {
    return this.#certificates.validities;
  }

  get #protocols(): string[] {
    return this.hasHttp2 ? ['h2', 'http/1.1'] : ['http/1.1'];
  }

  /**
   * Undefined means the server's own context, which has the first certificate. Node normally takes only the certificate from another
   * context. But when TLS 1.3 needs a second hello, it takes everything from it: so it needs the same ciphers, ticket key and protocols.
   */
  #contextFor(name: string): SecureContext | undefined {
    const pair = this.#certificates.pairFor(name);
    if (pair === undefined || pair === this.#certificates.first) return undefined;
    let secureContext = this.#contexts.get(pair);
    if (secureContext === undefined) {
      secureContext = createSecureContext(this.#optionsOf(pair));
      // A context has no option for ALPN. It negotiates a protocol once a server's socket has been made with it.
      new TLSSocket(new Socket(), { isServer: true, secureContext, ALPNProtocols: this.#protocols }).destroy();
      this.#contexts.set(pair, secureContext);
    }
    return secureContext;
  }

  /** Sets the key for session tickets. Clients with a ticket of another key need a full handshake. */
  setTicketKey(ticketKey: Buffer): void {
    if (this.#ticketKey?.equals(ticketKey)) return;
    this.#ticketKey = ticketKey;
    this.#server?.setTicketKeys(ticketKey);
    this.#contexts.clear();
  }

  #optionsOf(pair: CertificatePair): TlsOptions {
    return {
      ...pair,
      honorCipherOrder: true,
      minVersion: tlsVersionMin,
      ciphers: this.#ciphers,
      sessionIdContext,
      sessionTimeout: tlsSessionMs / 1000,
      ...(this.#ticketKey !== null && { ticketKeys: this.#ticketKey }),
    };
  }

  /** Polls the certificate files. Open connections are not affected by a change. */
  watchFiles(server: Server): void {
    this.#server = server;
    this.#timer = setInterval(() => this.#reloadIfChanged(server), certificateCheckMs).unref();
  }

  end(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  #reloadIfChanged(server: Server): void {
    const stamp = stampOf(this.#files);
    const isChanged = stamp !== this.#stamp;
    // A file can become readable in ways that its stamp does not show, so refused files are tried at every check.
    if (!isChanged && !this.#isRefused) return;
    this.#stamp = stamp;
    try {
      this.#certificates = new Certificates(this.#files);
      this.#contexts.clear();
      server.setSecureContext(this.#optionsOf(this.#certificates.first));
      this.#isRefused = false;
      this.#log.warn({}, 'new certificates are in use');
    } catch (error) {
      this.#isRefused = true;
      if (isChanged) this.#log.error({ err: error }, 'new certificates are refused; the previous ones stay in use');
    }
  }
}

/**
 * Closes a connection on which TLS has failed. Node itself does not if the error occurs while an upgrade is refused, so a client could
 * leave any number of connections open. The event is Node's own, and undocumented; `hostile.long.test.ts` leaves connections behind without
 * it.
 */
export function closeOnTlsError(server: Server): void {
  // Avoids duplicate listeners: a connection is emitted again after each ignored upgrade.
  server.on('secureConnection', (secure: TLSSocket) => secure.off('_tlsError', close).on('_tlsError', close));
}

function close(this: TLSSocket): void {
  setImmediate(() => this.destroy());
}
