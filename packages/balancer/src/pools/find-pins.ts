import type { AffinityRequest, CookiePin, UpstreamCandidate } from '@limpet/core';
import type { PoolPins } from '../affinity/pool-pins.ts';
import { resolveAffinityKey } from '../affinity/resolve-key.ts';

/** A request that has only `text`: as its `Cookie` header, and as the value of each cookie and header that the pool reads. */
function requestWith(text: string, { plan }: PoolPins): AffinityRequest {
  const names = plan.stickiness.flatMap((method) => {
    if (method.kind === 'hash') return method.of === 'cookie' && !text.includes(`${method.name}=`) ? method.name : [];
    return method.kind === 'detect' ? 'sid' : 'cookie' in method ? (method.cookie ?? []) : [];
  });
  // A browser's tools may show a value decoded.
  const values = text.includes(';') ? [] : [text, encodeURIComponent(text)];
  const cookie = [text, ...names.flatMap((name) => values.map((value) => `${name}=${value}`))].join('; ');
  const header = (name: string): string => (name === 'cookie' ? cookie : text);
  return { method: 'GET', target: '/', address: '', isSecure: true, headerNames: ['authorization'], header };
}

/** Answers `limpet why`: the upstream that the first of the pool's stickiness methods finds for a cookie, or for a bare id. */
export function findPin(text: string, pins: PoolPins, candidates: readonly UpstreamCandidate[]): readonly CookiePin[] {
  const [request, nowMs] = [requestWith(text, pins), Date.now()];
  const finders = pins.finders.filter((_, at) => {
    const method = pins.plan.stickiness[at];
    return method?.kind !== 'ip' && (method?.kind !== 'hash' || method.of === 'cookie');
  });
  const found = [pins.link.find, ...finders]
    .flatMap((find) => find(request, nowMs))
    .flatMap((key): CookiePin | [] => {
      const lead = resolveAffinityKey(key, candidates, new Set(), pins, nowMs);
      if (lead.kind === 'unknown') return [];
      const upstream = lead.kind === 'home' ? lead.to.name : (lead.to?.name ?? lead.broken?.from ?? '');
      return { pool: pins.plan.name, upstream, by: key.by, isAvailable: lead.to !== null };
    });
  return [found.find(({ isAvailable }) => isAvailable) ?? found[0] ?? []].flat();
}
