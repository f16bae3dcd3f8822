import { deriveKey, digest } from '../base/digest.ts';
import type { SipKey } from '../base/siphash.ts';

/** Below this path of the public port are links that take whoever follows them, with what he has, to another place. */
export const pinLinkPath = '/.limpet/to/';

/** Where a link leads. `home`: where he would be without any link. */
export type PinTarget =
  | { readonly kind: 'version' | 'node' | 'upstream'; readonly name: string }
  | { readonly kind: 'home' };

export interface PinLink {
  readonly to: PinTarget;
  /** Whole seconds; then it leads nowhere any more. */
  readonly untilMs: number;
}

/** The path of the link, signed: `/.limpet/to/node:n5/<end>/<signature>`. Whoever has it may go there; nobody can make another. */
export function formatPinLink({ to, untilMs }: PinLink, macKey: SipKey): string {
  const place = to.kind === 'home' ? 'home' : `${to.kind}:${encodeURIComponent(to.name)}`;
  const signed = `${place}/${Math.floor(untilMs / 1000).toString(36)}`;
  return `${pinLinkPath}${signed}/${digest(linkKey(macKey), signed)}`;
}

const linkKey = (macKey: SipKey): SipKey => deriveKey(macKey, 'travel link');

/** What a path says that one of the keys has signed and whose time has not come; else null. `path`: without its query. */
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

/** Of texts of one length, in the same time whatever they hold. */
function isSame(a: string, b: string): boolean {
  let difference = 0;
  for (let at = 0; at < a.length; at++) difference |= a.charCodeAt(at) ^ b.charCodeAt(at);
  return difference === 0;
}
