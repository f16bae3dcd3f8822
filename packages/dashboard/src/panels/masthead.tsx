import type { Status } from '@limpet/supervisor';
import { forgetToken } from '../live/api.ts';
import type { LiveState } from '../live/stream.ts';
import { formatDuration } from '../style/format.ts';
import type { Theme } from '../style/theme.ts';
import { summarize } from './summary.ts';

interface MastheadProps {
  readonly live: LiveState;
  readonly signIn: () => void;
  readonly theme: Theme;
  readonly turnTheme: () => void;
}

export function Masthead({ live: { snapshot, link, isSignedIn }, signIn, theme, turnTheme }: MastheadProps) {
  const url = snapshot?.status.siteUrl ?? snapshot?.status.url ?? '';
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
          at <a href={url}>{url.replace(/^https?:\/\//, '')}</a>, supervisor up{' '}
          {formatDuration(snapshot.status.supervisor.uptimeMs)}
        </p>
      )}
      {snapshot !== null && link === 'live' && <Summary status={snapshot.status} />}
      {link === 'live' && (
        <button type="button" class="action sign-in" onClick={isSignedIn ? forgetToken : signIn}>
          {isSignedIn ? 'Sign out' : 'Sign in'}
        </button>
      )}
      <button
        type="button"
        class="quiet theme"
        onClick={turnTheme}
        aria-label={`Switch to the ${theme === 'dark' ? 'light' : 'dark'} theme`}
      >
        <svg width="18" height="18" viewBox="-9 -9 18 18" aria-hidden="true">
          <circle r="7" />
          <path d="M0 -7A7 7 0 0 1 0 7Z" />
        </svg>
      </button>
    </header>
  );
}

function Summary({ status }: { status: Status }) {
  const { isProblem, text } = summarize(status);
  const isSafe = !isProblem;
  return (
    <p class={`safety ${isSafe ? 'safe' : 'unsafe'}`} role="status">
      <svg width="16" height="16" viewBox="-8 -8 16 16" aria-hidden="true">
        <path d={isSafe ? 'M-4.5 0.5L-1.5 3.5L4.5 -3.5' : 'M0 -5V1M0 4V4.01'} />
      </svg>
      {text}
    </p>
  );
}
