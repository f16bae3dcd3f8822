import type { Snapshot, Status } from '@limpet/supervisor';
import { losesSessions } from '../actions/preview.ts';
import type { LiveState } from '../live/stream.ts';
import { countOf } from '../style/format.ts';
import type { Theme } from '../style/theme.ts';

interface MastheadProps {
  readonly snapshot: Snapshot | null;
  readonly link: LiveState['link'];
  readonly theme: Theme;
  readonly turnTheme: () => void;
}

export function Masthead({ snapshot, link, theme, turnTheme }: MastheadProps) {
  return (
    <header class="masthead">
      <h1>
        <img src="./icon.svg" alt="" width="26" height="26" /> Limpet
      </h1>
      {snapshot !== null && (
        <p class="app">
          <span title={snapshot.status.appFile ?? ''}>
            {snapshot.status.appFile?.split(/[\\/]/).at(-1) ?? 'limpet'}
          </span>{' '}
          at <a href={snapshot.status.url}>{snapshot.status.url.replace(/^https?:\/\//, '')}</a>
        </p>
      )}
      {snapshot !== null && link === 'live' && <Safety status={snapshot.status} />}
      <button
        type="button"
        class="quiet theme"
        onClick={turnTheme}
        aria-label={`Change to ${theme === 'dark' ? 'light' : 'dark'}`}
      >
        <svg width="18" height="18" viewBox="-9 -9 18 18" aria-hidden="true">
          <circle r="7" />
          <path d="M0 -7A7 7 0 0 1 0 7Z" />
        </svg>
      </button>
    </header>
  );
}

/** Shows whether sessions would survive a kill. */
function Safety({ status }: { status: Status }) {
  const { sessionLog, moving, nodes } = status;
  if (nodes.length === 0) return <Upstreams status={status} />;
  if (sessionLog?.problems.length) return <Sign isSafe={false} text="The session log has a problem" />;
  if (losesSessions(status)) return <Sign isSafe={false} text="Sessions end with their node" />;
  const text =
    moving === null
      ? 'Sessions survive a kill'
      : `${moving.node} ${moving.kind === 'drain' ? 'hands over' : 'takes its share'}: ${moving.left} to go`;
  return <Sign isSafe text={text} />;
}

/** Replaces the session status in a cluster that has only upstreams. */
function Upstreams({ status }: { status: Status }) {
  const upstreams = status.pools.flatMap((pool) => pool.upstreams);
  const down = upstreams.filter(({ health }) => health === 'down').length;
  const text = down === 0 ? 'Every upstream is up' : `${down} of ${countOf(upstreams.length, 'upstream')} down`;
  return <Sign isSafe={down === 0} text={text} />;
}

function Sign({ isSafe, text }: { isSafe: boolean; text: string }) {
  return (
    <p class={`safety ${isSafe ? 'safe' : 'unsafe'}`} role="status">
      <svg width="16" height="16" viewBox="-8 -8 16 16" aria-hidden="true">
        <path d={isSafe ? 'M-4.5 0.5L-1.5 3.5L4.5 -3.5' : 'M0 -5V1M0 4V4.01'} />
      </svg>
      {text}
    </p>
  );
}
