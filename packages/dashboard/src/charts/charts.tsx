import type { Happening, History, HistoryPoint, TrafficRates } from '@limpet/supervisor';
import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { usePolled } from '../live/api.ts';
import { formatMs, formatRate, formatTime } from '../style/format.ts';
import { type Theme, useWidth } from '../style/theme.ts';
import { frame } from './axes.ts';
import { bandsIn, linesOf, nameBands, pairSeries, stack, stackSeries } from './series.ts';

interface ChartsProps {
  /** The last ten minutes. Longer ranges are fetched. */
  readonly points: readonly HistoryPoint[];
  readonly current: TrafficRates;
  readonly happenings: readonly Happening[];
  readonly theme: Theme;
}

/** The first is short enough to show a failover of a second. */
const ranges = [
  { name: '3 min', seconds: 180, path: null },
  { name: '10 min', seconds: 600, path: null },
  { name: '1 h', seconds: 3_600, path: '/api/history?range=1h' },
  { name: '24 h', seconds: 86_400, path: '/api/history?range=24h' },
] as const;
const pollMs = 10_000;

export function Charts({ points: recent, current, happenings, theme }: ChartsProps) {
  const [range, setRange] = useState<(typeof ranges)[number]>(ranges[0]);
  const [hovered, hover] = useState<number | null>(null);
  const fetched = usePolled<History>(range.path, pollMs);
  const source = range.path === null ? recent : fetched?.ok ? fetched.body.points : null;
  const { points, bands, requests, errors, latency } = useMemo(
    () => dataOf(source ?? [], range.seconds),
    [source, range],
  );
  const deaths = useRef<readonly Happening[]>([]);
  deaths.current = useMemo(() => deathsIn(happenings), [happenings]);
  const pointed = hovered === null ? undefined : points[hovered];
  const total = pointed?.total ?? current;
  const shared = { deaths: () => deaths.current, spanSeconds: range.seconds, hover };
  const styleKey = `${theme} ${range.name}`;
  return (
    <section class="card" aria-label="Traffic">
      <header>
        <h2>Traffic {pointed && <span class="soft">at {formatTime(pointed.at)}</span>}</h2>
        <fieldset class="choice">
          <legend class="unseen">Time range</legend>
          {ranges.map((one) => (
            <label key={one.name}>
              <input type="radio" name="range" checked={one === range} onChange={() => setRange(one)} />
              <span>{one.name}</span>
            </label>
          ))}
        </fieldset>
      </header>
      {fetched?.ok === false && <p class="warning">{fetched.why}</p>}
      <div class="charts">
        <div>
          <Caption title="Requests per second">
            <b>{formatRate(total.requestsPerSecond)}</b>
          </Caption>
          <Chart
            data={requests}
            options={() => ({ ...frame(shared, 'count', nameBands), series: stackSeries(bands) })}
            styleKey={`${styleKey} ${bands.join(' ')}`}
            label={`Requests in the last ${range.name}`}
          />
        </div>
        <div>
          <Caption title="Errors per second">
            <i class="dashed" /> 4xx <b>{formatRate(total.clientErrorsPerSecond)}</b> <i class="errors" /> 5xx{' '}
            <b class={total.errorsPerSecond ? 'bad' : undefined}>{formatRate(total.errorsPerSecond)}</b>
          </Caption>
          <Chart
            data={errors}
            options={() => ({ ...frame(shared, 'count'), series: pairSeries('bad') })}
            styleKey={styleKey}
            label={`Responses with 4xx and 5xx in the last ${range.name}`}
          />
        </div>
        <div>
          <Caption title="Latency">
            <i class="dashed" /> p50 <b>{total.latencyMs ? formatMs(total.latencyMs.p50) : '–'}</b> <i /> p99{' '}
            <b>{total.latencyMs ? formatMs(total.latencyMs.p99) : '–'}</b>
          </Caption>
          <Chart
            data={latency}
            options={() => ({ ...frame(shared, 'ms'), series: pairSeries('accent') })}
            styleKey={styleKey}
            label={`Latency in the last ${range.name}`}
          />
        </div>
      </div>
    </section>
  );
}

function Caption({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <div class="chart-caption">
      <h3>{title}</h3>
      <p class="figure">{children}</p>
    </div>
  );
}

function dataOf(all: readonly HistoryPoint[], seconds: number) {
  // The extra second makes the lines begin outside the left edge.
  const from = (all.at(-1)?.at ?? 0) - 1_000 * (seconds + 1);
  const points = all.filter(({ at }) => at >= from);
  const bands = bandsIn(points);
  const hasErrors = points.some(({ total }) => total.errorsPerSecond > 0);
  return {
    points,
    bands,
    requests: stack(points, bands),
    // A red line at zero would look like a fault.
    errors: linesOf(
      points,
      (total) => total.clientErrorsPerSecond,
      (total) => (hasErrors ? total.errorsPerSecond : null),
    ),
    latency: linesOf(
      points,
      (total) => total.latencyMs?.p50 ?? null,
      (total) => total.latencyMs?.p99 ?? null,
    ),
  };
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

import 'uplot/dist/uPlot.min.css';

interface ChartProps {
  readonly data: uPlot.AlignedData;
  /** The chart is recreated when `styleKey` changes, because its series and colours are fixed at creation. */
  readonly options: () => Omit<uPlot.Options, 'width' | 'height'>;
  readonly styleKey: string;
  /** Text for screen readers. */
  readonly label: string;
}

const height = 140;

export function Chart({ data, options, styleKey, label }: ChartProps) {
  const [box, width] = useWidth<HTMLDivElement>(0);
  const plot = useRef<uPlot | null>(null);
  useEffect(() => {
    if (box.current === null || width === 0) return;
    plot.current = new uPlot({ ...options(), width, height }, data, box.current);
    return () => plot.current?.destroy();
  }, [styleKey, width > 0]);
  useEffect(() => plot.current?.setSize({ width, height }), [width]);
  // Before the browser paints, so that the charts and the rest of the page change in one frame.
  useLayoutEffect(() => {
    // Data with another number of series is for the chart that is about to replace this one.
    if (plot.current?.series.length === data.length) plot.current.setData(data);
  }, [data]);
  return <div ref={box} class="chart" role="img" aria-label={label} style={{ height: `${height}px` }} />;
}
