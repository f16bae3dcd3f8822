import type { Request } from 'express';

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
}

const runtime = (): RuntimeApi =>
  (globalThis as { [key: symbol]: RuntimeApi | undefined })[Symbol.for('limpet.runtime')] ?? {};

/** This node's name, null outside a cluster. */
export const nodeName: string | null = process.env.LIMPET_NODE ?? null;

/** Which of several versions of the app runs here: `v1` also outside a cluster. */
export const appVersion: string = process.env.LIMPET_APP_VERSION ?? 'v1';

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

/** When `node` last died (milliseconds since the epoch), null when nothing is known of a death. */
export function diedAt(node: string, now: number): number | null {
  const ago = runtime().diedAgoMs?.(node) ?? null;
  return ago === null ? null : now - ago;
}
