import type { Headroom } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { fullestOf, fullShare } from '../actions/preview.ts';
import { countOf, formatBytes, formatShare } from '../style/format.ts';

const barsMax = 5;

/** Predicts the load of the other nodes if one died now. It shows the worst case unless the user selects a node. */
export function HeadroomPanel({ headroom }: { headroom: readonly Headroom[] }) {
  const [chosen, setChosen] = useState<string | null>(null);
  const worst = headroom.reduce<Headroom | undefined>(
    (a, b) => (a === undefined || b.worst > a.worst ? b : a),
    undefined,
  );
  const shown = headroom.find(({ dies }) => dies === chosen) ?? worst;
  const fullest = fullestOf(worst);
  return (
    <section class="card headroom" aria-labelledby="headroom">
      <h2 id="headroom">If a node died now</h2>
      {shown === undefined || fullest === null ? (
        <p class="soft">Nothing would be served until Limpet has started a new process.</p>
      ) : (
        <>
          {fullest.cpu > fullShare ? (
            <p class="warning">
              Too little headroom: without {worst?.dies}, {fullest.node} would need {formatShare(fullest.cpu)} of its
              core.
            </p>
          ) : (
            <p class="soft">
              The other nodes could take its load: none would need more than {formatShare(fullest.cpu)} of a core.
            </p>
          )}
          <label>
            The busiest nodes without{' '}
            <select
              onFocus={() => setChosen(shown.dies)}
              value={shown.dies}
              onChange={({ currentTarget }) => setChosen(currentTarget.value)}
            >
              {headroom.map(({ dies }) => (
                <option key={dies} value={dies}>
                  {dies}
                </option>
              ))}
            </select>
          </label>
          <ul class="bars">
            {Object.entries(shown.survivors)
              .slice(0, barsMax)
              .map(([node, { cpu, sessions, bytes }]) => (
                <li key={node} class={cpu > fullShare ? 'full' : undefined}>
                  <b>{node}</b>
                  <span class="bar">
                    <i style={{ width: `${Math.min(100, cpu * 100).toFixed(1)}%` }} />
                  </span>
                  <span class="share">{formatShare(cpu)}</span>
                  <small>{sessions > 0 && `${countOf(sessions, 'session')}, ${formatBytes(bytes)}`}</small>
                </li>
              ))}
          </ul>
        </>
      )}
    </section>
  );
}
