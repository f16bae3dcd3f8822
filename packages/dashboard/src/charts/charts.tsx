import type { Happening, HistoryPoint } from '@limpet/supervisor';
import { useMemo, useRef } from 'preact/hooks';
import type uPlot from 'uplot';
import { formatCount, formatMs } from '../style/format.ts';
import { colourOf, type Theme } from '../style/theme.ts';
import { boldFont, frame, spanSeconds } from './axes.ts';
import { Chart } from './chart.tsx';

interface ChartsProps {
  readonly points: readonly HistoryPoint[];
  readonly happenings: readonly Happening[];
  readonly theme: Theme;
}

const height = 150;

/** Requests and latency over the last minutes, with the deaths in them. */
export function Charts({ points: all, happenings, theme }: ChartsProps) {
  // The extra point makes the lines begin outside the left edge.
  const points = useMemo(() => all.slice(-spanSeconds - 1), [all]);
  const deaths = useRef<readonly Happening[]>([]);
  deaths.current = useMemo(() => deathsIn(happenings), [happenings]);
  const names = useMemo(() => namesIn(points), [points]);
  const last = points.at(-1);
  const figures = Object.values(last?.nodes ?? {});
  const requests = figures.reduce((sum, node) => sum + node.requestsPerSecond, 0);
  const errors = figures.reduce((sum, node) => sum + node.errorsPerSecond, 0);
  const slowest = Math.max(0, ...figures.map(({ latencyMs }) => latencyMs?.p99 ?? 0));
  const look = `${theme} ${names.join(' ')}`;
  const traffic = useMemo(() => stack(points, names), [points]);
  const latency = useMemo(() => latencyOf(points), [points]);
  return (
    <>
      <section class="card" aria-labelledby="requests">
        <header>
          <h2 id="requests">Requests</h2>
          <p class="figure">
            <b>{formatCount(requests)}</b> per second,{' '}
            <b class={errors > 0 ? 'bad' : undefined}>{formatCount(errors)}</b> errors
          </p>
        </header>
        <Chart
          data={traffic}
          options={() => ({ ...frame(() => deaths.current, 'count'), ...stackLook(names, () => deaths.current) })}
          look={look}
          height={height}
          label={`${formatCount(requests)} requests per second, by node, over the last three minutes`}
        />
      </section>
      <section class="card" aria-labelledby="latency">
        <header>
          <h2 id="latency">Latency at the slowest node</h2>
          <p class="figure">
            p99 <b>{slowest === 0 ? '–' : formatMs(slowest)}</b>
          </p>
        </header>
        <Chart
          data={latency}
          options={() => ({ ...frame(() => deaths.current, 'ms'), series: latencySeries() })}
          look={theme}
          height={height}
          label={`99 of 100 requests take less than ${formatMs(slowest)} at the slowest node`}
        />
      </section>
    </>
  );
}

const deathsIn = (happenings: readonly Happening[]): readonly Happening[] => [
  ...new Map(
    happenings
      .filter(({ kind, node }) => kind === 'death' && node !== null)
      .map((death) => [
        `${death.node} ${death.report?.at ?? death.id}`,
        { ...death, at: death.report?.at ?? death.at },
      ]),
  ).values(),
];

const namesIn = (points: readonly HistoryPoint[]): readonly string[] =>
  [...new Set(points.flatMap(({ nodes }) => Object.keys(nodes)))].sort((a, b) =>
    a.localeCompare(b, 'en', { numeric: true }),
  );

/** Each node's line is the sum of itself and those below it, the last one the whole. */
function stack(points: readonly HistoryPoint[], names: readonly string[]): uPlot.AlignedData {
  const sums = points.map(() => 0);
  const lines = names.map((name) =>
    points.map(({ nodes }, at) => {
      sums[at] = (sums[at] ?? 0) + (nodes[name]?.requestsPerSecond ?? 0);
      return sums[at] ?? 0;
    }),
  );
  return [points.map(({ at }) => at / 1000), ...lines.reverse()];
}

/** Bands from the top down, each painted over the one before it, so that every node keeps a strip of its own. */
function stackLook(
  names: readonly string[],
  deaths: () => readonly Happening[],
): Pick<uPlot.Options, 'series' | 'hooks'> {
  const [card, accent] = [colourOf('card'), colourOf('accent')];
  const series = names.toReversed().map((name, at) => ({
    label: name,
    stroke: card,
    width: 1.5,
    fill: `color-mix(in srgb, ${accent} ${((names.length - at) % 2 === 0 ? 46 : 62) - (at % 4) * 4}%, ${card})`,
    points: { show: false },
  }));
  const { hooks } = frame(deaths, 'count');
  return { series: [{}, ...series], hooks: { draw: [...(hooks?.draw ?? []), nameBands] } };
}

/** Labels each band at its right end if the band is tall enough. */
function nameBands(plot: uPlot): void {
  const { ctx, bbox, data, series } = plot;
  const ratio = devicePixelRatio;
  const at = (data[0]?.length ?? 0) - 1;
  ctx.save();
  ctx.font = boldFont(ratio);
  ctx.fillStyle = colourOf('ink');
  ctx.textAlign = 'right';
  ctx.textBaseline = 'middle';
  for (let index = 1; index < series.length; index += 1) {
    const top = plot.valToPos(data[index]?.[at] ?? 0, 'y', true);
    const bottom = plot.valToPos(data[index + 1]?.[at] ?? 0, 'y', true);
    if (bottom - top > 13 * ratio)
      ctx.fillText(String(series[index]?.label), bbox.left + bbox.width - 6 * ratio, (top + bottom) / 2);
  }
  ctx.restore();
}

function latencyOf(points: readonly HistoryPoint[]): uPlot.AlignedData {
  const slowest = (pick: 'p50' | 'p99') =>
    points.map(({ nodes }) => {
      const known = Object.values(nodes).flatMap(({ latencyMs }) => latencyMs?.[pick] ?? []);
      return known.length === 0 ? null : Math.max(...known);
    });
  return [points.map(({ at }) => at / 1000), slowest('p99'), slowest('p50')];
}

const latencySeries = (): uPlot.Series[] => [
  {},
  { label: 'p99', stroke: colourOf('accent'), width: 2, points: { show: false } },
  { label: 'p50', stroke: colourOf('soft'), width: 1.5, dash: [4, 3], points: { show: false } },
];
