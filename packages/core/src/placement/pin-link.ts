import { deriveKey, digest } from '../base/digest.ts';
import type { SipKey } from '../base/siphash.ts';

/** The path prefix of pin links on the public port. A pin link moves the user who follows it, sessions included. */
export const pinLinkPath = '/.limpet/to/';

/** Where a link leads. `home`: back to the user's normal placement. */
export type PinTarget =
  | { readonly kind: 'version' | 'node' | 'upstream'; readonly name: string }
  | { readonly kind: 'home' };

export interface PinLink {
  readonly to: PinTarget;
  /** When the link expires, rounded down to whole seconds. */
  readonly untilMs: number;
}

/** Returns `/.limpet/to/node:n5/<expiry>/<signature>`. Any client can use the link, but cannot forge another. */
export function formatPinLink({ to, untilMs }: PinLink, macKey: SipKey): string {
  const place = to.kind === 'home' ? 'home' : `${to.kind}:${encodeURIComponent(to.name)}`;
  const signed = `${place}/${Math.floor(untilMs / 1000).toString(36)}`;
  return `${pinLinkPath}${signed}/${digest(linkKey(macKey), signed)}`;
}

const linkKey = (macKey: SipKey): SipKey => deriveKey(macKey, 'travel link');

/** Returns null unless one of the keys signed the link and it has not expired. `path` must not include the query. */
export function parsePinLink(path: string, macKeys: readonly SipKey[], nowMs: number): PinLink | null {
  if (!path.startsWith(pinLinkPath) || path.length > linkCharactersMax) return null;
  const found = /^(home|(version|node|upstream):([^/]+))\/([0-9a-z]{1,8})\/([0-9a-f]{16})$/.exec(
    path.slice(pinLinkPath.length),
  );
  if (found === null) return null;
  const [, place, kind, name = '', end = '', signature = ''] = found;
  if (!macKeys.some((key) => isSame(digest(linkKey(key), `${place}/${end}`), signature))) return null;
  const untilMs = Number.parseInt(end, 36) * 1000;
  if (nowMs >= untilMs) return null;
  const to: PinTarget =
    kind === undefined ? { kind: 'home' } : { kind: kind as 'version', name: decodeURIComponent(name) };
  return { to, untilMs };
}

const linkCharactersMax = 400;

/** Compares strings of equal length in constant time. */
function isSame(a: string, b: string): boolean {
  let difference = 0;
  for (let at = 0; at < a.length; at++) difference |= a.charCodeAt(at) ^ b.charCodeAt(at);
  return difference === 0;
}
