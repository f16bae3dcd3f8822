/** Every bound of the balancer by name, but for those that are options: what clients may do stands in core/http/client-limits.ts. */

import { headBytesCeiling } from '@limpet/core';

/** What is read of a client before anyone takes it: of a body, and behind an upgrade that is not a tunnel yet. */
export const readAheadBytes = 64 * 1024;
/** A connection remembers what its last head meant if that was no larger than this. */
export const cachedHeadBytesMax = 4 * 1024;
/** Requests that may wait behind a running one on their connection. More: it is closed. */
export const pipelinedMax = 100;
/** A header of the PROXY protocol, with what it carries besides addresses. Longer: the connection is closed. */
export const proxyHeaderBytesMax = 4 * 1024;
/** Header block of an answer, whatever the option allows. */
export const responseHeadBytesMax = headBytesCeiling;
/** So much of an answer's head is looked at before Node's parser has it. */
export const plainHeadBytesMax = 64 * 1024;
/** A request body up to here is read whole before it is sent, so that it can be sent again (P20). */
export const replayBytesMax = 64 * 1024;
/** A body that has not come whole within this is sent on as it comes. */
export const liveBodyMs = 200;
/** Bodies that are being read, of all clients together. More: the one that began first is given up. */
export const bodyBufferBytesMax = 64 * 1024 * 1024;
/** An answer of known length up to here is held whole, so that a death in its middle can still be retried (P20). */
export const heldBytesMax = 64 * 1024;
/** Requests that may wait for a connection to one member. More: 503. */
export const queueMax = 1_024;
/** Upgrades on their way and tunnels (WebSocket), over all members. */
export const tunnelsMax = 10_000;
/** Requests waiting for a newer view, a settled cluster or a death's proof. More: 503. */
export const waitersMax = 10_000;
/** Suspects waiting for their turn (P21). */
export const quarantineMax = 256;
/** A suspect has the lane for itself this long; an endless answer must not keep the others out. */
export const quarantineHoldMs = 5_000;
/** Repetitions waiting until fewer of them are under way: what a node with very many requests can have had. More: 503. */
export const retriesWaitingMax = 20_000;
/** A repetition counts as one this long at most: an event stream or a long poll is a request like any other then. */
export const retryHoldMs = 1_000;
/** Interim (1xx) answers relayed per request. More are dropped. */
export const interimMax = 16;
/** Deaths remembered, by address. */
export const deathsKept = 256;

/** Connections that are being refused with a page. More are closed without one. */
export const refusedMax = 256;

/** A TLS handshake must be over within this. */
export const handshakeMs = 10_000;
/** A TLS session may be resumed for so long, or until its ticket's key is replaced. */
export const tlsSessionMs = 3_600_000;
/** How often the files of certificates are looked at. */
export const certificateCheckMs = 2_000;
/** Connections whose PROXY header has not come; those that have sent it count with all the others. More: closed. */
export const proxyWaitingMax = 4_096;
/** A PROXY header must be here within this. */
export const proxyHeaderMs = 10_000;
/** A missing or broken PROXY header is logged at most this often, with the number of those in between. */
export const proxyFaultLogMs = 10_000;
/** A kept-alive connection of a client may be idle this long, unless an option says otherwise. */
export const clientIdleMs = 75_000;
/** An idle connection is kept this much longer than its client was told, so that a request sent in time is not met by its end. */
export const idleSlackMs = 1_000;
/** From the last byte sent upstream to the answer's head, where no option says otherwise. */
export const responseTimeoutMs = 300_000;
/**
 * An answer goes on for so long when its client has left, or so long after its last byte if its length is known: the app may still
 * have to finish what it was asked.
 */
export const unreadMs = 60_000;
/** A request whose body is at hand waits for a connection to a member this long at most, while others hold all of them. More: 503. */
export const connectionWaitMs = 30_000;
/** A body that came faster than it must has this much of its slowest rate to its credit, and may pause for it. */
export const bodyCreditMs = 30_000;
/** While requests wait for a connection to a member, clients that take nothing are cut off after this: they hold connections. */
export const crowdedStallMs = 3_000;
/** The same for a body that pauses: longer than its rate allows. */
export const crowdedGraceMs = 5_000;
/** Limits of clients are looked at so often, or ten times within the shortest of them. */
export const lookMs = 1_000;
/** How often to look, for limits that are meant to be met within a tenth. */
export const lookEveryMs = (...limits: readonly number[]): number =>
  Math.max(20, Math.min(lookMs, ...limits.map((ms) => ms / 10)));
/** An idle connection to a member is closed after this; the worker never closes one. */
export const upstreamIdleMs = 60_000;
/** Connecting to a Unix socket. */
export const connectTimeoutMs = 2_000;
/** Connecting to a program that Limpet did not start, a TLS handshake included. */
export const externalConnectMs = 3_000;
/**
 * An idle connection to such a program is closed after this, unless it has said how long it keeps one: gunicorn closes after 2 s,
 * Node after 5, Tomcat after 20, and a request that meets the closing may not be sent again.
 */
export const externalIdleMs = 1_500;
/** If it has said so (`Keep-Alive: timeout`), the connection is closed this much earlier, and after the second time at the latest. */
export const announcedIdleMarginMs = 2_000;
export const announcedIdleMsMax = 600_000;
/** After so long without a byte the kernel asks whether the host of an external upstream is still there. */
export const externalKeepAliveMs = 60_000;
/**
 * Before a program whose connection broke is asked again. One that is killed closes its connections before its port: whoever comes
 * at once gets another connection to nobody.
 */
export const brokenPauseMs = 20;
/** Between two attempts when nobody in a pool lets anyone connect. */
export const unsentPauseMs = 250;
/** Requests that wait until an upstream of their pool has a place. More: 503. */
export const poolWaitingMax = 1_024;
/** What was seen of upstreams is told each second, and this soon after one of them has let nobody connect. */
export const reportPauseMs = 5;
/** That users are not served where they belong is logged at most this often, for each upstream and reason. */
export const affinityMissLogMs = 10_000;
/** Upgrade request to the head of the worker's answer. */
export const handshakeTimeoutMs = 10_000;
/** A tunnel may be idle for ever; after so long without a byte the kernel asks whether the client's host is still there. */
export const tunnelKeepAliveMs = 60_000;
/** A tunnel of which one side has ended is closed after this long without a byte. */
export const tunnelHalfClosedMs = 30_000;
/** A broken connection to a member that stays in the view this long was no death. */
export const deathProofMs = 1_000;
/** Wait for a newer view after a 421 that names none. */
export const refreshMs = 250;
/** Waits for a view without a member that could not be reached: its queue may be full for a moment. */
export const momentsMs: readonly number[] = [250, 1_000];
/** A connection whose last answer is out is read for this long, so that the client sees the answer; then it is destroyed. */
export const lingerMs = 2_000;
/** Connections to a removed member are destroyed this long after it was removed. */
export const removedMs = 2_000;
/** A process that no supervisor has welcomed by then was started by one that is gone: it ends itself. */
export const welcomeMs = 10_000;
/** What running requests get when a balancer without a supervisor ends itself. */
export const orphanGraceMs = 10_000;
/** A request that runs through two looks, this far apart, does not count against the others of its session any more. */
export const sessionCheckMs = 1_000;
/** In-flight count to the supervisor. */
export const statsMs = 500;
/** How often it is told what this process has counted. */
export const trafficMs = 1_000;

/** HTTP/2: requests at once on one connection, and requests of it that something is still done for. More: REFUSED_STREAM. */
export const streamsMax = 100;
/** HTTP/2: header fields that the cookies of a request may come in; they count as one line. */
export const cookieCrumbsMax = 200;
/** HTTP/2: of one request's body so much may come before any of it is read. */
export const streamWindowBytes = 64 * 1024;
/** HTTP/2: what Node may hold in memory for one connection, in megabytes. */
export const connectionMegabytesMax = 10;
/** HTTP/2: the time over which the following are counted. */
export const http2WindowMs = 30_000;
/** HTTP/2: streams of one connection that are reset, by either side. More: it is closed. A browser resets all its streams when it leaves a page. */
export const resetsMax = 500;
/** HTTP/2: PING, SETTINGS and PRIORITY frames of one connection. More: it is closed. */
export const controlFramesMax = 500;
/** HTTP/2: frames that are malformed or empty, in the life of one connection. More: it is closed. */
export const invalidFramesMax = 100;
/** HTTP/2: a connection on which no stream begins or ends for so long is asked whether Node still writes on it. */
export const stallCheckMs = 2_000;
/** HTTP/2: streams refused because too many were open, in the life of one connection. More: it is closed. */
export const refusedStreamsMax = 100;
