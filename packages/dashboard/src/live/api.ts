import type { Refusal, Status } from '@limpet/supervisor';
import { useEffect, useState } from 'preact/hooks';

/**
 * `limpet dashboard` prints a URL with the admin token in the fragment, which browsers do not send. The page stores the token for this tab
 * only, and removes it from the address bar so that it is not shared with the URL.
 */
const key = 'limpet-token';
/** The `tokenHash` of the cluster that has accepted the token. */
const hashKey = 'limpet-token-hash';
let isRefused = false;

/** Null if the address has no token. */
export function tokenInAddress(address: string): string | null {
  const found = /#token=([^&]+)$/.exec(address)?.[1];
  return found === undefined ? null : new URLSearchParams(`token=${found.replaceAll('+', '%2B')}`).get('token');
}

export function consumeTokenInAddress(): void {
  const found = tokenInAddress(location.hash);
  if (found === null) return;
  keepToken(found);
  history.replaceState(null, '', location.pathname);
}

export const token = (): string | null => sessionStorage.getItem(key);

export function keepToken(text: string): void {
  isRefused = false;
  sessionStorage.removeItem(hashKey);
  sessionStorage.setItem(key, text.trim());
  dispatchEvent(new Event(key));
}

export function forgetToken(): void {
  if (token() === null) return;
  sessionStorage.removeItem(key);
  dispatchEvent(new Event(key));
}

/** Forgets a token that the cluster does not accept. */
export function dropRefusedToken(): void {
  isRefused ||= token() !== null;
  forgetToken();
}

/** Whether the tab has dropped its token, and has got no other since. */
export const wasTokenRefused = (): boolean => isRefused;

/** Call with a status that the cluster has sent in response to the token. */
export function markTokenAccepted({ admin: { tokenHash } }: Status): void {
  if (tokenHash !== undefined) sessionStorage.setItem(hashKey, tokenHash);
}

/**
 * Drops the token without sending it if another cluster has the admin port now, which would warn its operator of a wrong token. Resolves
 * with false if the port does not respond, so that this is not known.
 */
export async function checkToken(): Promise<boolean> {
  const hash = sessionStorage.getItem(hashKey);
  if (token() === null || hash === null) return true;
  const status = await apiGet<Status>('/api/status');
  const isSameToken = hash === sessionStorage.getItem(hashKey);
  if (status.ok && isSameToken && (status.body.admin.tokenHash ?? hash) !== hash) dropRefusedToken();
  return status.ok;
}

/** The token for a request that also works without one: only if this cluster has accepted it. */
export async function acceptedToken(): Promise<string | undefined> {
  const isAccepted = sessionStorage.getItem(hashKey) !== null && (await checkToken());
  return isAccepted ? (token() ?? undefined) : undefined;
}

export const watchToken = (changed: () => void): void => addEventListener(key, changed);

/** Why a request was refused. Signing in clears the reason, because it may be about the former token. */
export function useRefusal(): readonly [string | null, (why: string | null) => void] {
  const [refusal, setRefusal] = useState<string | null>(null);
  useEffect(() => {
    const clear = (): void => void (token() !== null && setRefusal(null));
    addEventListener(key, clear);
    return () => removeEventListener(key, clear);
  }, []);
  return [refusal, setRefusal];
}

export type ApiResult<T> =
  { readonly ok: true; readonly body: T } | { readonly ok: false; readonly needsToken: boolean; readonly why: string };

/** The timeout is long because a kill responds only after the whole failover. */
const answerMs = 30_000;

/** Characters that a header cannot carry are replaced, so that a mistyped token is refused like any wrong one. */
export const authorizationOf = (token: string | null = null): Record<string, string> =>
  token === null ? {} : { authorization: `Bearer ${token.replace(/[^ -~]/g, '?')}` };

/** Pass `token` only where it is needed: without one, responses contain no full session ids. */
export const apiGet = <T>(path: string, token?: string): Promise<ApiResult<T>> => request(path, {}, token);

export const apiPost = (path: string, body: object, token: string): Promise<ApiResult<unknown>> =>
  request(path, { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }, token);

async function request<T>(path: string, options: RequestInit, token?: string): Promise<ApiResult<T>> {
  const headers = { ...options.headers, ...authorizationOf(token) };
  try {
    const answer = await fetch(path, { ...options, headers, signal: AbortSignal.timeout(answerMs) });
    const said: unknown = await answer.json().catch(() => null);
    if (answer.ok) return { ok: true, body: said as T };
    if (answer.status === 401) return { ok: false, needsToken: true, why: 'This is not the token of this cluster.' };
    const why = (said as Refusal | null)?.message ?? `The admin port responded with ${answer.status}.`;
    return { ok: false, needsToken: false, why };
  } catch {
    return { ok: false, needsToken: false, why: 'The admin port does not respond.' };
  }
}

/** Reads `path` repeatedly while the page is visible. Null until its first response, and without a path. */
export function usePolled<T>(
  path: string | null,
  everyMs: number,
  token?: string | typeof acceptedToken,
): ApiResult<T> | null {
  const [last, setLast] = useState<{ readonly path: string; readonly result: ApiResult<T> } | null>(null);
  useEffect(() => {
    if (path === null) return;
    let isStopped = false;
    let timer = 0;
    const poll = async (): Promise<void> => {
      const result = document.hidden
        ? null
        : await apiGet<T>(path, typeof token === 'function' ? await token() : token);
      if (isStopped) return;
      if (result !== null) setLast({ path, result });
      timer = window.setTimeout(poll, everyMs);
    };
    void poll();
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [path, token]);
  return last?.path === path ? last.result : null;
}
