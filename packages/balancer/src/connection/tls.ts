import type { Server, TlsOptions } from 'node:tls';
import type { CertificateFiles } from '@limpet/core';
import { Certificates, stampOf, tlsVersionMin } from '@limpet/transport';
import { certificateCheckMs, handshakeMs, tlsSessionMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';

/** Where a session may be resumed: at every balancer, whatever its arguments. */
const sessionIdContext = 'limpet';

/** What TLS at the front needs to know. */
export interface TlsSettings {
  readonly tls: readonly CertificateFiles[];
  readonly http2: boolean;
  /** 48 bytes that all balancers share; null: this one's own. */
  readonly ticketKey: Buffer | null;
}

/** TLS at the front: who asks for a name gets its certificate, and files that were replaced are taken up without a restart. */
export class Tls {
  readonly #files: readonly CertificateFiles[];
  /** HTTP/2 is spoken with clients that can. */
  readonly hasHttp2: boolean;
  readonly #log: Logger;
  #certificates: Certificates;
  #stamp: string;
  #ticketKey: Buffer | null;
  #server: Server | null = null;
  #timer: NodeJS.Timeout | null = null;

  /** Throws LIMPET_TLS. */
  constructor({ tls: files, http2, ticketKey }: TlsSettings, log: Logger) {
    this.#files = files;
    this.hasHttp2 = http2;
    this.#ticketKey = ticketKey;
    this.#log = log;
    this.#stamp = stampOf(files);
    this.#certificates = new Certificates(files);
  }

  get options(): TlsOptions {
    return {
      ...this.#context,
      handshakeTimeout: handshakeMs,
      ALPNProtocols: this.hasHttp2 ? ['h2', 'http/1.1'] : ['http/1.1'],
      SNICallback: (name, done) => done(null, this.#certificates.contextFor(name)),
    };
  }

  /** Session tickets are sealed with this from now on, and those of another key mean a full handshake. */
  sealWith(ticketKey: Buffer): void {
    if (this.#ticketKey?.equals(ticketKey)) return;
    this.#ticketKey = ticketKey;
    this.#server?.setTicketKeys(ticketKey);
  }

  /** What connections begin with whose clients name no host that has a certificate of its own. */
  get #context(): TlsOptions {
    return {
      ...this.#certificates.first,
      minVersion: tlsVersionMin,
      sessionIdContext,
      sessionTimeout: tlsSessionMs / 1000,
      ...(this.#ticketKey !== null && { ticketKeys: this.#ticketKey }),
    };
  }

  /** Looks at the files now and then. Connections that are open keep what they began with. */
  follow(server: Server): void {
    this.#server = server;
    this.#timer = setInterval(() => this.#look(server), certificateCheckMs).unref();
  }

  end(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  #look(server: Server): void {
    const stamp = stampOf(this.#files);
    if (stamp === this.#stamp) return;
    this.#stamp = stamp;
    try {
      // A certificate whose key is not written yet is refused here, and the files are read again once it is.
      this.#certificates = new Certificates(this.#files);
      server.setSecureContext(this.#context);
      this.#log.warn({}, 'new certificates are in use');
    } catch (error) {
      this.#log.error({ err: error }, 'new certificates are refused; the former ones stay in use');
    }
  }
}
