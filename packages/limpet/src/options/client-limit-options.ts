import { type ClientLimits, headBytesCeiling } from '@limpet/core';
import type { Option } from '../parsing/option.ts';
import { duration, durationOrNever, networks, size, sizeOrAny, whole } from '../parsing/option-readers.ts';

/** What clients may send, how slowly, and how much of a balancer they may take. Sizes are bytes, times milliseconds. */
export interface ClientLimitSettings {
  readonly headBytes: number;
  readonly headerLines: number;
  readonly cookieBytes: number;
  readonly targetBytes: number;
  readonly bodyBytes: number;
  readonly chunkExtensionBytes: number;
  readonly firstByte: number;
  readonly headTime: number;
  readonly requestTime: number;
  readonly bodyRate: number;
  readonly bodyGrace: number;
  readonly writeStall: number;
  readonly addressConnections: number;
  readonly sharedAddresses: readonly string[];
  readonly connections: number;
  readonly sessionRequests: number;
  readonly answerTime: number;
  readonly answerHeadBytes: number;
}

const kib = 1024;
const second = 1000;
const hour = 3_600_000;

/** The part of the options table that is about clients. Defaults are those of core/http/client-limits.ts; a test keeps them equal. */
export const clientLimitOptions: { readonly [K in keyof ClientLimitSettings]: Option<ClientLimitSettings[K]> } = {
  headBytes: {
    reader: size(kib, headBytesCeiling),
    byDefault: '64k',
    means: 'Head of a request, all its lines. Larger: 431.',
    effect: 'Larger: more cookies fit, more memory for each connection.',
  },
  headerLines: {
    // Node 20 cuts longer lists than 1,023 lines silently.
    reader: whole(8, 1_000),
    byDefault: '100',
    means: 'Header lines of a request. More: 431.',
    effect: 'More: more work before a request is refused.',
  },
  cookieBytes: {
    reader: size(256, headBytesCeiling),
    byDefault: '48k',
    means: 'Cookies of a request together. Larger: 431.',
    effect: 'Larger: clients that were given too many cookies are served for longer.',
  },
  targetBytes: {
    reader: size(64, headBytesCeiling),
    byDefault: '8k',
    means: 'Target of a request: path and query. Longer: 414.',
    effect: 'It counts for the head, too.',
  },
  bodyBytes: {
    reader: sizeOrAny(1, 1024 * kib * kib * kib),
    byDefault: '0',
    means: 'Body of a request. Larger: 413. 0: any size; bodies are streamed, and held back while the node is slow.',
    effect: 'Smaller: the app need not bound uploads itself.',
  },
  chunkExtensionBytes: {
    reader: sizeOrAny(1, 1024 * kib * kib),
    byDefault: '1k',
    means: 'Extensions of a body in chunks, over all its chunks. More: 413. 0: any number, up to 16 KiB in each chunk.',
    effect: 'Hardly any client sends them, and they are dropped here.',
  },
  firstByte: {
    reader: duration(100, hour),
    byDefault: '10s',
    means: 'Time in which a new connection sends its first byte, else it is closed.',
    effect: 'Longer: browsers can use connections they opened in advance for longer.',
  },
  headTime: {
    reader: duration(100, hour),
    byDefault: '10s',
    means:
      'Time in which the head of a request comes whole, counted from its first byte, or from the beginning of a new connection. Else: 408.',
    effect: 'Longer: slower lines are served, and attackers can hold connections with less.',
  },
  requestTime: {
    reader: durationOrNever(second, 8760 * hour),
    byDefault: '0',
    means: 'Time in which a request comes whole, its body included. Else: 408. 0: no such limit; --body-rate is one.',
    effect: 'Longer: larger uploads over slower lines.',
  },
  bodyRate: {
    reader: sizeOrAny(1, 1024 * kib * kib),
    byDefault: '512',
    means:
      'Bytes per second in which a body comes at the least, while the node takes it. Else: 408. 0: as slowly as it likes.',
    effect: 'Higher: slow lines are cut off, and attackers need more to hold requests.',
  },
  bodyGrace: {
    reader: duration(100, hour),
    byDefault: '5m',
    means:
      "Time that a body may pause, or come more slowly than that. 5m is what Node's own server allows. 5s at the most while requests wait for a connection to a node.",
    effect: 'Longer: more patience with uploads that pause.',
  },
  writeStall: {
    reader: duration(100, 24 * hour),
    byDefault: '30s',
    means: 'A client that takes nothing of what waits for it for this long is cut off.',
    effect: 'Longer: more patience with lines that break for a while, more memory held for clients that do not read.',
  },
  addressConnections: {
    reader: whole(1, 1_000_000),
    byDefault: '256',
    means: 'Connections of one address, or of one IPv6 network of 64 bits, to each balancer. More: 429, closed.',
    effect: 'More: one client can take more of the port.',
  },
  sharedAddresses: {
    reader: networks,
    byDefault: 'loopback',
    means:
      'Addresses behind which there are many clients: an office, a proxy; their connections are only counted for --connections. Those of --trust-proxy always are such; may be repeated.',
    effect: 'More: more machines can take all of --connections.',
  },
  connections: {
    reader: whole(1, 1_000_000),
    byDefault: '10000',
    means:
      'Connections of all clients to each balancer. More: 503, closed. Never more than half of the files that a process may open (ulimit -n).',
    effect: 'More: more memory.',
  },
  sessionRequests: {
    reader: whole(1, 100_000),
    byDefault: '32',
    means:
      'Requests of one session at a time at each balancer. More wait, up to --deadline: then 429. Requests that run for more than two seconds (event streams, long polls) do not count, up to eight times this number.',
    effect: 'More: one session, also a stolen one, can take more of its node.',
  },
  answerTime: {
    reader: durationOrNever(second, 8760 * hour),
    byDefault: '1h',
    means:
      'Time in which the app or an upstream begins its answer, once it has the request. Else: 504. 0: no such limit.',
    effect: 'Longer: slower reports and exports are answered; a request that hangs is held for longer.',
  },
  answerHeadBytes: {
    reader: size(kib, headBytesCeiling),
    byDefault: '256k',
    means: 'Header lines of an answer together. Larger: 502.',
    effect: 'Larger: more cookies can be set at once; many browsers and proxies refuse more than 256k.',
  },
};

/** The limits as the balancers know them. */
export const planClientLimits = (settings: ClientLimitSettings): ClientLimits => ({
  headBytes: settings.headBytes,
  headerLines: settings.headerLines,
  cookieBytes: settings.cookieBytes,
  targetBytes: settings.targetBytes,
  bodyBytes: settings.bodyBytes,
  chunkExtensionBytes: settings.chunkExtensionBytes,
  firstByteMs: settings.firstByte,
  headTimeMs: settings.headTime,
  requestTimeMs: settings.requestTime,
  bodyRate: settings.bodyRate,
  bodyGraceMs: settings.bodyGrace,
  writeStallMs: settings.writeStall,
  addressConnections: settings.addressConnections,
  sharedAddresses: settings.sharedAddresses,
  connections: settings.connections,
  sessionRequests: settings.sessionRequests,
  answerTimeMs: settings.answerTime,
  answerHeadBytes: settings.answerHeadBytes,
});
