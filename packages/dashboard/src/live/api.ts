import type { Refusal } from '@limpet/supervisor';

export type ApiResult<T> =
  | { readonly ok: true; readonly body: T }
  | { readonly ok: false; readonly needsToken: boolean; readonly why: string };

/** The timeout is long because a kill responds only after the whole failover. */
const answerMs = 30_000;

/** Reads a public route. Pass `token` only to verify it: without one, responses contain no full session ids. */
export const apiGet = <T>(path: string, token?: string): Promise<ApiResult<T>> => request(path, {}, token);

export const apiPost = (path: string, body: object, token: string): Promise<ApiResult<unknown>> =>
  request(path, { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }, token);

async function request<T>(path: string, options: RequestInit, token?: string): Promise<ApiResult<T>> {
  const headers = new Headers(options.headers);
  if (token !== undefined) headers.set('authorization', `Bearer ${token}`);
  try {
    const answer = await fetch(path, { ...options, headers, signal: AbortSignal.timeout(answerMs) });
    const said: unknown = await answer.json().catch(() => null);
    if (answer.ok) return { ok: true, body: said as T };
    const why = (said as Refusal | null)?.message ?? `The admin port answered ${answer.status}.`;
    return { ok: false, needsToken: answer.status === 401, why };
  } catch {
    return { ok: false, needsToken: false, why: 'The admin port does not answer.' };
  }
}
