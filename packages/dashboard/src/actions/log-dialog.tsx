import type { LogTail } from '@limpet/supervisor';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { token, usePolled, useRefusal } from '../live/api.ts';
import { signIn, TokenField } from './confirm-dialog.tsx';

const linesMax = 500;
const pollMs = 2_000;

export function LogDialog({ node, runDir, close }: { node: string; runDir: string; close: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [refusal, setRefusal] = useRefusal();
  useEffect(() => dialog.current?.showModal(), []);
  const known = token();
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const result = await signIn(event.currentTarget as HTMLFormElement);
    setRefusal(result.ok ? null : result.why);
  };
  return (
    <dialog ref={dialog} class={known === null ? undefined : 'wide'} onClose={close} aria-labelledby="dialog-title">
      <form onSubmit={submit}>
        <h2 id="dialog-title">Logs of {node}</h2>
        {known === null && <p>Logs may contain private data, so they need the token.</p>}
        {known === null ? <TokenField runDir={runDir} /> : <Lines node={node} token={known} />}
        {refusal !== null && (
          <p class="warning" role="alert">
            {refusal}
          </p>
        )}
        <footer>
          <button type="button" class="quiet" onClick={() => dialog.current?.close()}>
            Close
          </button>
          {known === null && (
            <button type="submit" class="main">
              Show logs
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}

/** Follows the end of the log. While the user has scrolled up, the text does not change. */
function Lines(props: { node: string; token: string }) {
  const result = usePolled<LogTail>(`/api/nodes/${props.node}/logs?lines=${linesMax}`, pollMs, props.token);
  const box = useRef<HTMLPreElement>(null);
  const [frozen, setFrozen] = useState<string | null>(null);
  const latest = result?.ok
    ? result.body.lines.join('\n') || 'The current log file is empty.'
    : (result?.why ?? 'Loading …');
  const text = frozen ?? latest;
  useLayoutEffect(() => void box.current?.scrollTo(0, box.current.scrollHeight), [text]);
  const scrolled = ({ scrollTop, clientHeight, scrollHeight }: HTMLElement): void =>
    setFrozen(scrollTop + clientHeight < scrollHeight - 8 ? text : null);
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reachable by keyboard */}
      <pre ref={box} tabIndex={0} onScroll={({ currentTarget }) => scrolled(currentTarget)}>
        {text}
      </pre>
      <small>
        {frozen === null
          ? `Shows up to ${linesMax} lines, and follows new output.`
          : 'Scroll to the end to follow new output.'}
      </small>
    </>
  );
}
