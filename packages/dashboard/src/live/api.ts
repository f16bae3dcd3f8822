import type { Refusal } from '@limpet/supervisor';

export type ApiResult<T> =
  | { readonly ok: true; readonly body: T }
  | { readonly ok: false; readonly needsToken: boolean; readonly why: string };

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
