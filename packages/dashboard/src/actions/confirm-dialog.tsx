import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { type ApiResult, apiGet, apiPost } from '../live/api.ts';
import { forgetToken, keepToken, token } from '../live/token.ts';
import type { ActionPreview } from './preview.ts';

/** An action counts as accepted after this long without a refusal, because a kill responds only after the whole failover. */
const refusalMs = 120;

interface ActionRequest {
  readonly path: string;
  readonly body: object;
}

interface DialogProps {
  readonly consequences: ActionPreview;
  readonly button: string;
  readonly isGrave: boolean;
  readonly request: ActionRequest;
  /** Shown to users without a token, so that they can find it. */
  readonly runDir: string;
  /** Called when the action is sent, and again with the reason if it is refused after the dialog has closed. */
  readonly sent: (refusal?: string) => void;
  readonly close: () => void;
  readonly children?: ComponentChildren;
}

export function ConfirmDialog({ consequences, button, isGrave, request, runDir, sent, close, children }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [refusal, setRefusal] = useState<string | null>(null);
  const [asksToken, setAsksToken] = useState(token() === null);
  const [isSending, setIsSending] = useState(false);
  useEffect(() => dialog.current?.showModal(), []);

  const send = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const typed = new FormData(event.currentTarget as HTMLFormElement).get('token');
    setIsSending(true);
    const refused = typeof typed === 'string' ? await signIn(typed) : null;
    const answer = refused ?? apiPost(request.path, request.body, token() ?? '');
    const early = await Promise.race([answer, new Promise<null>((resolve) => setTimeout(resolve, refusalMs, null))]);
    setIsSending(false);
    if (early !== null && !early.ok) return refuse(early);
    sent();
    // Unlike unmounting, close() returns the focus to the button that opened the dialog.
    dialog.current?.close();
    const late = await answer;
    if (late.ok) return;
    if (late.needsToken) forgetToken();
    sent(late.why);
  };
  const refuse = (answer: ApiResult<unknown> & { readonly ok: false }): void => {
    if (answer.needsToken) forgetToken();
    setAsksToken(answer.needsToken);
    setRefusal(answer.needsToken ? 'This is not the token of this cluster.' : answer.why);
  };

  return (
    <dialog ref={dialog} onClose={close} aria-labelledby="wish">
      <form onSubmit={send}>
        <h2 id="wish">{consequences.title}</h2>
        {children}
        {consequences.says.map((text) => (
          <p key={text}>{text}</p>
        ))}
        {consequences.warning !== null && <p class="warning">{consequences.warning}</p>}
        {asksToken && <TokenField runDir={runDir} />}
        {refusal !== null && (
          <p class="warning" role="alert">
            {refusal}
          </p>
        )}
        <footer>
          <button type="button" class="quiet" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class={isGrave ? 'grave' : 'main'} disabled={isSending}>
            {button}
          </button>
        </footer>
      </form>
    </dialog>
  );
}

/** Stores a valid token and returns null; otherwise returns the refusal. */
async function signIn(typed: string): Promise<(ApiResult<unknown> & { readonly ok: false }) | null> {
  const answer = await apiGet('/api/status', typed.trim());
  if (!answer.ok) return answer;
  keepToken(typed);
  return null;
}

function TokenField({ runDir }: { runDir: string }) {
  return (
    <div class="token">
      <label for="token">Token</label>
      <input id="token" name="token" type="password" required autocomplete="off" spellcheck={false} />
      <small>
        Changing anything needs it. It is in the file <code>{runDir}/admin-token</code>, and in the admin address that
        limpet start prints.
      </small>
    </div>
  );
}
