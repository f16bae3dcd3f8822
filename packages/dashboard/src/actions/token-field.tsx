import { type ApiResult, apiGet } from '../live/api.ts';
import { keepToken } from '../live/token.ts';

/** Verifies and stores the token of the form's `TokenField`, if it has one. */
export async function signIn(form: HTMLFormElement): Promise<ApiResult<unknown>> {
  const typed = new FormData(form).get('token');
  if (typeof typed !== 'string') return { ok: true, body: null };
  const result = await apiGet('/livez', typed.trim());
  if (result.ok) keepToken(typed);
  return result;
}

export function TokenField({ runDir }: { runDir: string }) {
  return (
    <div class="token">
      <label for="token">Token</label>
      <input id="token" name="token" type="password" required autocomplete="off" spellcheck={false} />
      <small>
        The token is in the file <code>{runDir}/admin-token</code>, and in the admin address that{' '}
        <code>limpet start</code> prints.
      </small>
    </div>
  );
}
