import { unreachable, type WorkerVerdict } from '@limpet/core';
import type { Verdict } from '@limpet/session';
import { isLimpetStatus, type LimpetStatus } from '../http/heads.ts';

/** What the gate does with a held response or chunk. */
export type ReleaseDecision =
  | { readonly kind: 'release' }
  /** Part of the response was sent: close the connection so that it looks incomplete. */
  | { readonly kind: 'cut' }
  /** The stored response of another attempt of the same request. */
  | { readonly kind: 'replay'; readonly response: Uint8Array }
  | {
      readonly kind: 'respond';
      readonly status: LimpetStatus;
      /** Null if only the status is known. */
      readonly verdict: WorkerVerdict | null;
    };

/** `isOut`: part of the response has been sent. */
export function decideRelease(verdict: Verdict, isOut: boolean): ReleaseDecision {
  if (verdict.kind === 'safe') return { kind: 'release' };
  if (isOut) return { kind: 'cut' };
  switch (verdict.kind) {
    case 'gone':
      return { kind: 'respond', status: 409, verdict: 'gone' };
    case 'overtaken':
      return { kind: 'respond', status: 409, verdict: 'overtaken' };
    case 'rejected':
      return { kind: 'respond', status: 503, verdict: verdict.why };
    case 'too-large':
      return { kind: 'respond', status: 500, verdict: 'too-large' };
    case 'full':
    case 'unwritable':
      return { kind: 'respond', status: 503, verdict: verdict.kind };
    case 'unloaded':
      if (verdict.why === 'schema') return { kind: 'respond', status: 503, verdict: 'schema' };
      return { kind: 'respond', status: verdict.why === 'moved' ? 421 : 503, verdict: 'not-executed' };
    case 'unknown':
      return { kind: 'respond', status: verdict.why === 'deadline' ? 504 : 502, verdict: 'unknown' };
    case 'refused':
      return { kind: 'respond', status: isLimpetStatus(verdict.status) ? verdict.status : 500, verdict: null };
    case 'duplicate':
      if (verdict.answer !== null) return { kind: 'replay', response: verdict.answer };
      return { kind: 'respond', status: 502, verdict: 'executed' };
    default:
      return unreachable(verdict);
  }
}
