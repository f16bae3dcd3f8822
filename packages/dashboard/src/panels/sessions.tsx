import type { FollowedSession, HeaviestResult } from '@limpet/supervisor';
import { acceptedToken, usePolled } from '../live/api.ts';
import type { TrackedSession } from '../live/follow-session.ts';
import { countOf, formatBytes, formatTime, listOf, namesOf } from '../style/format.ts';

const lookMs = 5_000;

interface SessionsProps {
  readonly followed: TrackedSession | null;
  readonly followSession: (name: string | null) => void;
}

/** Lists the largest sessions, or follows the selected one from node to node. */
export function SessionsPanel({ followed, followSession }: SessionsProps) {
  return (
    <section class="card sessions" aria-labelledby="sessions">
      <h2 id="sessions">{followed === null ? 'Follow one session' : `Session ${followed.name}`}</h2>
      {followed === null ? (
        <Choice followSession={followSession} />
      ) : (
        <Path followed={followed} leave={() => followSession(null)} />
      )}
    </section>
  );
}

function Choice({ followSession }: Pick<SessionsProps, 'followSession'>) {
  const result = usePolled<HeaviestResult>('/api/sessions?top=5', lookMs, acceptedToken);
  const heaviest = result?.ok ? result.body.sessions : [];
  const silent = result?.ok ? result.body.silent : [];
  const most = heaviest[0]?.bytes ?? 1;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const typed = new FormData(event.currentTarget as HTMLFormElement).get('session');
    if (typeof typed === 'string' && typed.trim() !== '') followSession(typed.trim());
  };
  return (
    <>
      <form class="find" onSubmit={submit}>
        <label class="unseen" for="session">
          Short hash or id of a session
        </label>
        <input id="session" name="session" placeholder="hash or id" autocomplete="off" spellcheck={false} />
        <button type="submit" class="quiet">
          Follow
        </button>
      </form>
      {heaviest.length > 0 && <h3>The largest sessions</h3>}
      {silent.length > 0 && (
        <p class="warning">The sessions of {namesOf(silent, 'node')} are not listed: no response came in time.</p>
      )}
      <ul class="bars heavy">
        {heaviest.map((session) => (
          <li key={session.hash}>
            <button type="button" class="hash" onClick={() => followSession(session.hash)}>
              <span class="unseen">Follow </span>
              {session.hash}
            </button>
            <span class="bar">
              <i style={{ width: `${((100 * session.bytes) / most).toFixed(1)}%` }} />
            </span>
            <span class="share">{formatBytes(session.bytes)}</span>
            <small>
              on {session.node}
              {session.attributes.slice(0, 1).map(([name, bytes]) => (
                <span key={name}>
                  , {formatBytes(bytes)} in <code>{name}</code>
                </span>
              ))}
            </small>
          </li>
        ))}
      </ul>
    </>
  );
}

function Path({ followed, leave }: { followed: TrackedSession; leave: () => void }) {
  const { now, moves, problem } = followed;
  return (
    <>
      {now === null ? (
        <p class={problem === null ? 'soft' : 'warning'}>{problem ?? 'Searching …'}</p>
      ) : (
        <Place now={now} />
      )}
      <ol class="moves" aria-live="polite">
        {moves.toReversed().map(({ at, text }) => (
          <li key={`${at} ${text}`}>
            <time>{formatTime(at)}</time> {text}
          </li>
        ))}
      </ol>
      <button type="button" class="quiet" onClick={leave}>
        Follow another
      </button>
    </>
  );
}

function Place({ now }: { now: FollowedSession }) {
  return (
    <p>
      Its primary is <b>{now.primary}</b>
      {now.buddies.length > 0 && (
        <>
          , with {now.buddies.length === 1 ? 'the buddy' : 'the buddies'} <b>{listOf(now.buddies)}</b>
        </>
      )}
      . It was written {countOf(now.version, 'time')} and takes {formatBytes(now.bytes)}
      {now.attributes.length > 0 &&
        `. Its largest attributes: ${now.attributes
          .slice(0, 3)
          .map(([name]) => name)
          .join(', ')}`}
      .
    </p>
  );
}
