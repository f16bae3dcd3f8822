import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import {
  type ApiResult,
  apiGet,
  apiPost,
  dropRefusedToken,
  keepToken,
  token,
  tokenInAddress,
  useRefusal,
} from '../live/api.ts';
import type { ActionPreview } from './preview.ts';

/** An action counts as accepted after this long without a refusal, because a kill responds only after the whole failover. */
const refusalMs = 120;

export interface DialogContext {
  /** Shown to users without a token, so that they can find it. */
  readonly runDir: string;
  /** Called when the action is sent, and again with the reason if it is refused after the dialog has closed. */
  readonly sent: (refusal?: string) => void;
  readonly close: () => void;
}

export function ConfirmDialog({
  preview,
  runDir,
  sent,
  close,
  children,
}: DialogContext & { preview: ActionPreview; children?: ComponentChildren }) {
  const { title, says, warning, button, isDestructive, request } = preview;
  const dialog = useRef<HTMLDialogElement>(null);
  const [refusal, setRefusal] = useRefusal();
  const [isSending, setIsSending] = useState(false);
  useEffect(() => dialog.current?.showModal(), []);

  const send = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    setIsSending(true);
    const signedIn = await signIn(event.currentTarget as HTMLFormElement);
    const answer =
      signedIn.ok && request !== null ? apiPost(request.path, request.body ?? {}, token() ?? '') : signedIn;
    const early = await Promise.race([answer, new Promise<null>((resolve) => setTimeout(resolve, refusalMs, null))]);
    setIsSending(false);
    if (early !== null && !early.ok) return refuse(early);
    sent();
    // Unlike unmounting, close() returns the focus to the button that opened the dialog.
    dialog.current?.close();
    const late = await answer;
    if (late.ok) return;
    if (late.needsToken) dropRefusedToken();
    sent(late.why);
  };
  const refuse = (answer: ApiResult<unknown> & { readonly ok: false }): void => {
    if (answer.needsToken) dropRefusedToken();
    setRefusal(answer.why);
  };

  return (
    <dialog ref={dialog} onClose={close} aria-labelledby="dialog-title">
      <form onSubmit={send}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        {says.map((text) => (
          <p key={text}>{text}</p>
        ))}
        {warning !== null && <p class="warning">{warning}</p>}
        {token() === null && <TokenField runDir={runDir} />}
        {refusal !== null && (
          <p class="warning" role="alert">
            {refusal}
          </p>
        )}
        <footer>
          <button type="button" class="quiet" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class={isDestructive ? 'grave' : 'main'} disabled={isSending}>
            {button}
          </button>
        </footer>
      </form>
    </dialog>
  );
}

/** Verifies and stores the token of the form's `TokenField`, if it has one. */
export async function signIn(form: HTMLFormElement): Promise<ApiResult<unknown>> {
  const typed = new FormData(form).get('token');
  if (typeof typed !== 'string') return { ok: true, body: null };
  const given = tokenInAddress(typed.trim()) ?? typed.trim();
  const result = await apiGet('/livez', given);
  if (result.ok) keepToken(given);
  return result;
}

export function TokenField({ runDir }: { runDir: string }) {
  return (
    <div class="token">
      <label for="token">Token</label>
      <input id="token" name="token" type="password" required autocomplete="off" spellcheck={false} />
      <small>
        Paste the address that <code>limpet dashboard</code> prints, or the token in <code>{runDir}/admin-token</code>.
      </small>
    </div>
  );
}
