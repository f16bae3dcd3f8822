/** The balancer's fixed limits. The configurable ones are in config/src/options/client-limit-options.ts. */

import { failureTime, headBytesCeiling } from '@limpet/core';

export { replayBytesMax } from '@limpet/core';

/** Bytes read ahead from a client: of a body, or after an upgrade request whose tunnel is not open yet. */
export const readAheadBytes = 64 * 1024;
/** Largest request head whose parsed form a connection caches. */
export const cachedHeadBytesMax = 4 * 1024;
/** Maximum parsed requests waiting on one connection. Above that, it is closed. The fast lane leaves waiting requests unparsed. */
export const pipelinedMax = 100;
/** Maximum size of a PROXY header, with its TLVs. A longer one closes the connection. */
export const proxyHeaderBytesMax = 4 * 1024;
/** Hard limit for a response head, whatever --max-response-header-bytes says. */
export const responseHeadBytesMax = headBytesCeiling;
/** The largest response head that most proxies and browsers accept. A larger one is logged. */
export const usualHeadBytesMax = 64 * 1024;
/** Maximum bytes of a response head that `HeadNormalizer` buffers. */
export const plainHeadBytesMax = 64 * 1024;
/** A body that is incomplete after this time is streamed. */
export const liveBodyMs = 200;
/** Total size of all request bodies being buffered. Above that, the oldest is evicted. */
export const bodyBufferBytesMax = 64 * 1024 * 1024;
/** A response with a known length up to this size is buffered, so that the request can be retried if the worker dies midway. */
export const bufferedBytesMax = 64 * 1024;
/** A shorter body is not compressed: it fits into one packet as it is. */
export const compressedBytesMin = 1024;
/** Once more of a response than this waits to be compressed, the batch is full, and no more of that response is read. */
export const batchBytesMax = 64 * 1024;
/** Full batches that are compressed in one turn of the event loop. Each takes about 2 ms. */
export const fullBatchesPerTurn = 8;
/** The largest file that is compressed once and kept. */
export const assetBytesMax = 4 * 1024 * 1024;
/** Total size of the kept files, plain and compressed. Above that, the least recently used one is evicted. */
export const assetsBytesMax = 24 * 1024 * 1024;
/** Total size of the files that are being collected, or wait to be compressed. Further ones are left to a later response. */
export const draftsBytesMax = 2 * assetBytesMax;
/** After so many responses, a kept file has saved twice the time that its best compression takes. */
export const popularAssetUses = 100;
/** A larger file never gets the best compression: that cannot be interrupted, and a balancer that stops would wait for it. */
export const popularAssetBytesMax = 1024 * 1024;
/** Files that have passed once, and whose checksum is remembered. */
export const assetChecksumsMax = 4_096;
/** Requests that may wait for a connection to one member. Further ones get a 503. */
export const queueMax = 1_024;
/** Requests that may wait for one node under --node-requests. Further ones get a 503. */
export const nodeWaitingMax = 4_096;
/** Pending upgrades and open WebSocket tunnels, over all members. */
export const tunnelsMax = 10_000;
/** Requests waiting for a newer view, a settled cluster or a death's proof. Further ones get a 503. */
export const waitersMax = 10_000;
/** Requests that may wait in the crash quarantine. */
export const quarantineMax = 256;
/** A request holds the crash quarantine this long at most, so that an endless response does not block the others. */
export const quarantineHoldMs = 5_000;
/** A request that may be innocent waits this long for the crash quarantine, and is then sent without it. */
export const quarantineWaitMs = 2_000;
/** Retries that may wait for the retry budget: enough for all requests of a very busy node. Further ones get a 503. */
export const retriesWaitingMax = 20_000;
/** A retry holds its permit this long at most, so that event streams and long polls do not use up the retry budget. */
export const retryHoldMs = 1_000;
/** Interim (1xx) responses relayed per request. More are dropped. */
export const interimMax = 16;
/** Deaths remembered, by address. */
export const deathsKept = 256;

/** Connections that are being refused with a page. More are closed without one, because a balancer keeps only 128 files in reserve. */
export const refusedMax = 96;

/** A TLS handshake must be over within this. */
export const handshakeMs = 10_000;
/** A TLS session may be resumed for so long, or until its ticket's key is replaced. */
export const tlsSessionMs = 3_600_000;
/** How often certificate files are checked for changes. */
export const certificateCheckMs = 2_000;
/** Connections whose PROXY header is pending. Further ones are closed. After the header, the normal connection limits apply. */
export const proxyWaitingMax = 4_096;
/** A PROXY header must be here within this. */
export const proxyHeaderMs = 10_000;
/** A missing or broken PROXY header is logged at most this often, with the number of those in between. */
export const proxyFaultLogMs = 10_000;
/** A kept-alive connection of a client may be idle this long, unless an option says otherwise. */
export const clientIdleMs = 75_000;
/** An idle connection stays open this much longer than announced, so that a last-moment request does not race with the close. */
export const idleSlackMs = 1_000;
/**
 * After the client has left, the rest of a response that is stored for its Idempotency-Key may take this long. After its response, a worker
 * may leave an upload unread for as long.
 */
export const unreadMs = 60_000;
/** A request with a buffered body waits this long for a free upstream connection, and then gets a 503. */
export const connectionWaitMs = 30_000;
/** A body that arrives faster than the minimum rate earns credit for a pause of at most this length. */
export const bodyCreditMs = 30_000;
/** Without --send-timeout, a client may read nothing for this long. */
export const stallMs = 3_600_000;
/** The same while client connections or memory are short. */
export const shortageStallMs = 30_000;
/** More responses than this that wait for their clients are a shortage of memory: each may hold megabytes in the kernel. */
export const waitingResponsesMax = 1_000;
/** The shorter timeout for clients that do not read, used while other requests wait for an upstream connection. */
export const crowdedStallMs = 3_000;
/** The shorter grace period for slow request bodies in the same situation. */
export const crowdedGraceMs = 5_000;
/** The longest interval between checks of timeouts. */
export const checkMs = 1_000;
/** A check interval that enforces these timeouts to within a tenth. */
export const checkEveryMs = (...limits: readonly number[]): number =>
  Math.max(20, Math.min(checkMs, ...limits.map((ms) => ms / 10)));
/** An idle connection to a member is closed after this; the worker never closes one. */
export const upstreamIdleMs = 60_000;
/** Connecting to a Unix socket. */
export const connectTimeoutMs = failureTime(2_000);
/** Connecting to an external upstream, a TLS handshake included. */
export const externalConnectMs = failureTime(3_000);
/**
 * An idle connection to an external upstream is closed after this, unless it has said how long it keeps one: gunicorn closes after 2 s,
 * Node after 5, Tomcat after 20, and a request that races with the close cannot always be retried.
 */
export const externalIdleMs = 1_500;
/** If the upstream announces `Keep-Alive: timeout`, the connection is closed this much earlier, at most after `announcedIdleMsMax`. */
export const announcedIdleMarginMs = 2_000;
export const announcedIdleMsMax = 600_000;
/** Idle time before TCP keep-alive probes to an external upstream. */
export const externalKeepAliveMs = 60_000;
/**
 * Delay before a retry at an upstream whose connection broke. A killed process closes its connections before its port, so an immediate
 * retry would connect and break again.
 */
export const brokenPauseMs = 20;
/** An upstream that keeps a silent connection open for this long is taken to be alive. */
export const portProbeMs = 100;
/** Delay between attempts when no upstream of a pool accepts connections. */
export const unsentPauseMs = 250;
/** Requests that may wait while all upstreams of their pool are full. Further ones get a 503. */
export const poolWaitingMax = 1_024;
/** Upstream stats are reported every second, and this soon after a failed connect. */
export const reportPauseMs = 5;
/** Affinity misses are logged at most this often, for each upstream and reason. */
export const affinityMissLogMs = 10_000;
/** Upgrade request to the head of the worker's answer. */
export const handshakeTimeoutMs = 10_000;
/**
 * TCP keep-alive probes to a client, with times in milliseconds. Nothing else shows that the client of a silent stream or tunnel has
 * vanished. A client may be offline for three and a half minutes, and one that is gone is dropped after five.
 */
export const clientKeepAlive = { initialDelay: 60_000, interval: 30_000, count: 8 } as const;
/** A tunnel of which one side has ended is closed after this long without a byte. */
export const tunnelHalfClosedMs = 30_000;
/** If a member is still in the view this long after a connection to it broke, it counts as alive. */
export const deathProofMs = failureTime(1_000);
/** A worker that closes a connection this soon after the balancer has ended its half is alive, and is not blocked by that request. */
export const promptCloseMs = 250;
/** A request of up to this length is one buffer in a Unix socket, so a worker reads all of it or nothing. */
export const singleReadBytesMax = 16 * 1024;
/** Wait for a newer view after a 421 that names no view after that of its attempt. */
export const refreshMs = 250;
/** Successive waits for a view without an unreachable member. Its listen backlog may only be full for a moment. */
export const momentsMs: readonly number[] = [250, 1_000];
/** A connection whose last response is out is read for this long, so that the client sees the response; then it is destroyed. */
export const lingerMs = 2_000;
/** After an early response, the rest of its request is discarded for this long at most. A client that was invited to send it may pause this long. */
export const discardMs = 30_000;
/** A client that has sent less than this since the last check is taken to have stopped. */
export const discardBytesMin = 1024;
/** Connections to a removed member are destroyed this long after it was removed. */
export const removedMs = 2_000;
/** Grace period for running requests when a balancer stops without a supervisor. */
export const orphanGraceMs = 10_000;
/** A request that runs through two checks, this far apart, does not count against its session's request limit any more. */
export const sessionCheckMs = 1_000;
/** How often the in-flight count is reported to the supervisor. */
export const statsMs = 500;
/** How often the traffic counters are reported to the supervisor. */
export const trafficMs = 1_000;

/** HTTP/2: maximum open streams, and requests in progress besides reset reads, per connection. Further ones get REFUSED_STREAM. */
export const streamsMax = 100;
/** HTTP/2: header fields that the cookies of a request may come in; they count as one line. */
export const cookieCrumbsMax = 200;
/** HTTP/2: the flow-control window of one stream, unless `UploadWindow` has widened it. */
export const streamWindowBytes = 64 * 1024;
/** HTTP/2: the window of a connection. A stream whose body waits for its worker must not block the bodies of other streams. */
export const connectionWindowBytes = streamsMax * streamWindowBytes;
/** HTTP/2: the widened windows of all connections together. */
export const uploadWindowsBytes = 128 * 1024 * 1024;
/** HTTP/2: what Node may hold in memory for one connection, in megabytes. */
export const connectionMegabytesMax = 10;
/** HTTP/2: the time over which the following are counted. */
export const http2WindowMs = 30_000;
/**
 * HTTP/2: streams of one connection that are reset, by either side. Above that, it is closed. A browser resets all its streams when it
 * leaves a page.
 */
export const resetsMax = 500;
/** HTTP/2: PING, SETTINGS and PRIORITY frames of one connection. Above that, it is closed. */
export const controlFramesMax = 500;
/** HTTP/2: frames that are malformed or empty, in the life of one connection. Above that, it is closed. */
export const invalidFramesMax = 100;
/** HTTP/2: at a stop, a client may take nothing from the kernel for this long. The window of a slow reader opens in steps of seconds. */
export const stopPauseMs = 10_000;
/** HTTP/2: streams refused because too many were open, in the life of one connection. Above that, it is closed. */
export const refusedStreamsMax = 100;
