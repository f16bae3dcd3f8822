import type { Headroom } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { fullestOf, fullShare } from '../actions/preview.ts';
import { countOf, formatBytes, formatShare } from '../style/format.ts';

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
        <p class="soft">There is no other node that could take over.</p>
      ) : (
        <>
          {fullest.cpu > fullShare ? (
            <p class="warning">
              Too little headroom: without {worst?.dies}, {fullest.node} would need {formatShare(fullest.cpu)} of its
              core.
            </p>
          ) : (
            <p class="soft">Any one may die: no node would need more than {formatShare(fullest.cpu)} of a core.</p>
          )}
          <fieldset class="choice">
            <legend class="unseen">Which node dies</legend>
            {headroom.map(({ dies }) => (
              <label key={dies}>
                <input type="radio" name="dies" checked={dies === shown.dies} onChange={() => setChosen(dies)} />
                <span>{dies}</span>
              </label>
            ))}
          </fieldset>
          <ul class="bars">
            {Object.entries(shown.survivors).map(([node, { cpu, sessions, bytes }]) => (
              <li key={node} class={cpu > fullShare ? 'full' : undefined}>
                <b>{node}</b>
                <span class="bar">
                  <i style={{ width: `${Math.min(100, cpu * 100).toFixed(1)}%` }} />
                </span>
                <span class="share">{formatShare(cpu)}</span>
                <small>
                  {countOf(sessions, 'session')}, {formatBytes(bytes)}
                </small>
              </li>
            ))}
          </ul>
        </>
      )}
    </section>
  );
}
