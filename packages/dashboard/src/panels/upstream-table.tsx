import type { PoolStatus, UpstreamStatus } from '@limpet/supervisor';
import { formatCount } from '../style/format.ts';

const columns = ['Upstream', 'Users', 'Running', 'Requests', 'Failed', 'Weight'];

export function UpstreamTable({ pool }: { pool: PoolStatus }) {
  const id = `pool-${pool.name}`;
  return (
    <section class="card nodes" aria-labelledby={id}>
      <header>
        <h2 id={id}>Pool {pool.name}</h2>
        <span class="soft">{[...pool.hosts, ...pool.paths].join(' ')}</span>
      </header>
      <table>
        <thead>
          <tr>
            {columns.map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {pool.upstreams.map((upstream) => (
            <Row key={upstream.name} upstream={upstream} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Row({ upstream }: { upstream: UpstreamStatus }) {
  const { name, url, users, inFlight, weight, warmth, reason } = upstream;
  const { served, ...failures } = upstream.requests;
  const failed = Object.values(failures).reduce((sum, count) => sum + count, 0);
  const cells: readonly (readonly [string, string])[] = [
    ['Users', formatCount(users)],
    ['Running', formatCount(inFlight)],
    ['Requests', formatCount(served + failed)],
    ['Failed', formatCount(failed)],
    ['Weight', warmth === 1 ? String(weight) : `${weight} × ${Number(warmth.toFixed(2))}`],
  ];
  return (
    <tr>
      <th scope="row">
        <b>{name}</b> <span class={`state ${upstream.health === 'down' ? 'dead' : ''}`}>{wordOf(upstream)}</span>
        <small>{reason ?? url}</small>
      </th>
      {cells.map(([column, value]) => (
        <td key={column} data-name={column}>
          {value}
        </td>
      ))}
    </tr>
  );
}

/** `down` takes precedence over the mode, because such an upstream gets no requests in any mode. */
function wordOf({ health, mode }: UpstreamStatus): string {
  if (health === 'down') return 'down';
  return { serve: 'up', drain: 'draining', off: 'drained' }[mode];
}
