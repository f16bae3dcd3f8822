import type { Request } from 'express';
import type { ShownStore } from './store.ts';

/** Where a session lives, as Limpet's runtime tells it. */
export interface ShownLocation {
  readonly node: string | null;
  /** The node that takes over, null when there is none. */
  readonly buddy: string | null;
  readonly version: number | null;
  /** Size of the encoded attributes. */
  readonly bytes: number | null;
}

/** The part of Limpet's worker runtime that the demo uses. It is absent under plain `node app.js`. */
interface RuntimeApi {
  readonly placement?: (req: Request) => ShownLocation | null;
  readonly diedAgoMs?: (node: string) => number | null;
  readonly runDir?: string;
  readonly cookieName?: string;
}

const runtime = (): RuntimeApi =>
  (globalThis as { [key: symbol]: RuntimeApi | undefined })[Symbol.for('limpet.runtime')] ?? {};

/** This node's name, null outside a cluster. */
export const nodeName: string | null = process.env.LIMPET_NODE ?? null;

/** Which of several versions of the app runs here: `v1` also outside a cluster. */
export const appVersion: string = process.env.LIMPET_APP_VERSION ?? 'v1';

/** The cluster's run directory, null outside a cluster. */
export const runDir = (): string | null => runtime().runDir ?? null;

/** Where the session of `req` lives; parts that are not known are null. */
export function locationOf(req: Request): ShownLocation {
  const place = runtime().placement?.(req) ?? null;
  return {
    node: nodeName,
    buddy: place?.buddy ?? null,
    version: place?.version ?? null,
    bytes: place?.bytes ?? null,
  };
}

/** The size of the session cookie that the request has brought, with its name. */
export function cookieBytesOf(req: Request): number {
  const start = `${runtime().cookieName}=`;
  return (req.headers.cookie ?? '').split(/; */).find((cookie) => cookie.startsWith(start))?.length ?? 0;
}

/** When `node` last died (whole milliseconds since the epoch), null when nothing is known of a death. */
export function diedAt(node: string, now: number): number | null {
  const ago = runtime().diedAgoMs?.(node) ?? null;
  return ago === null ? null : Math.round(now - ago);
}

/** The node that served the session last. It is written only on a change, so that page views do not write the session. */
export interface LastNode {
  readonly node: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
  /** The node that was to take over from it. */
  readonly buddy?: string | null;
}

/** How the session came to the node it is on, shown for a while. */
export interface NodeChange {
  readonly from: string;
  readonly to: string;
  readonly at: number;
  /** When `from` died, null when nothing is known of a death. */
  readonly diedAt: number | null;
  /** The node that served the session while `from` was down. */
  readonly standIn?: string;
  /** The node that took over was the buddy. Another one does if the buddy has died too. */
  readonly byBuddy?: boolean;
}

/** How long pages show a move. */
export const moveShownMs = 60_000;

/** The move since the last response, or null. `diedAt` is the time of the previous node's death, if any. */
export function decideMove(
  seen: LastNode,
  earlier: NodeChange | null,
  node: string,
  now: number,
  diedAt: number | null,
): NodeChange | null {
  const died = diedAt !== null && diedAt > seen.at ? diedAt : null;
  if (seen.node === node) return died === null ? null : { from: node, to: node, at: now, diedAt: died };
  // When the session returns to the restarted node, keep reporting the death rather than the return.
  const backHome = earlier !== null && earlier.diedAt !== null && earlier.from === node && !isOver(earlier, now);
  if (died === null && backHome) return { ...earlier, to: node, at: now, standIn: seen.node };
  return { from: seen.node, to: node, at: now, diedAt: died, byBuddy: seen.buddy === node };
}

export const isOver = (moved: NodeChange, now: number): boolean => now - moved.at > moveShownMs;

/** `n2 died 3 s ago. Its buddy n4 serves you now.` */
export function formatMove(moved: NodeChange, now: number, store: ShownStore): string {
  if (moved.diedAt === null) return `You have moved from ${moved.from} to ${moved.to}.`;
  const died = `${moved.from} died ${formatAgo(now - moved.diedAt)} ago`;
  if (store.kind === 'sealed') return `${died}. It held nothing of yours: your session is in your cookie.`;
  if (store.kind === 'repository') {
    const reader = moved.from === moved.to ? 'It has restarted,' : moved.to;
    return `${died}. ${reader} has read your session from ${store.name}, and serves you now.`;
  }
  const role = moved.byBuddy ? 'Its buddy ' : '';
  if (moved.from !== moved.to) return `${died}. ${role}${moved.to} serves you now.`;
  return moved.standIn === undefined
    ? `${died}, and was back before your next request.`
    : `${died}. ${role}${moved.standIn} served you until ${moved.to} was back.`;
}

const formatAgo = (ms: number): string =>
  ms < 60_000 ? `${Math.max(0, Math.round(ms / 1000))} s` : `${Math.round(ms / 60_000)} min`;
