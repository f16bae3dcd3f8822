import type { LimpetError, SessionId } from '@limpet/core';
import type { SizeLimits } from '../codec/size-limits.ts';
import type { ResponseCookie } from '../cookie/session-cookie.ts';
import type { WantedIdleTimeout } from './idle-timeout.ts';
import type { Session } from './types.ts';

/** What the request's session layer needs of the response it belongs to. */
export interface ResponseHooks {
  readonly isHeadSent: () => boolean;
  readonly makeCookie: () => ResponseCookie;
  /** Puts it where the app finds it; undefined after `destroy`. */
  readonly show: (session: Session | undefined) => void;
  readonly sizeLimits?: SizeLimits | undefined;
  /** What the app says of the session's life by now; null: nothing. */
  readonly wantedLife?: () => WantedIdleTimeout | null;
  /** Answers the request with an error of its session that the app has not caught. */
  readonly refuse: (error: LimpetError) => void;
}

/** What the response head has to tell the client about its session id. */
export type SessionIdUpdate =
  | { readonly kind: 'keep' }
  | { readonly kind: 'give'; readonly id: SessionId }
  | { readonly kind: 'take' };
