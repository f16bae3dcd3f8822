import type { Happening } from '@limpet/supervisor';
import type uPlot from 'uplot';
import { formatMs } from '../style/format.ts';
import { colourOf } from '../style/theme.ts';

/** The span for a cluster that has just started. */
const spanSecondsMin = 30;
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const family = '"Geist Variable", system-ui, sans-serif';

/** The canvas measures text in device pixels. */
export const boldFont = (ratio: number): string => `600 ${12 * ratio}px ${family}`;

/** Returns an empty label where the edge of the chart would clip it. */
function timeOf(at: number, { scales }: uPlot, step: number): string {
  const { min = 0, max = 0 } = scales['x'] ?? {};
  const isCut = Math.min(at - min, max - at) < (max - min) / 12;
  return isCut ? '' : new Date(at * 1000).toTimeString().slice(0, step < 60 ? 8 : 5);
}

interface FrameParts {
  readonly deaths: () => readonly Happening[];
  readonly spanSeconds: number;
  /** Gets the index of the point under the mouse. */
  readonly hover: (index: number | null) => void;
}

/** Options that all charts share: time span, grid, cursor, and a mark for each node death. */
export function frame(
  { deaths, spanSeconds, hover }: FrameParts,
  unit: 'ms' | 'count',
  ...draw: ((plot: uPlot) => void)[]
): Omit<uPlot.Options, 'width' | 'height' | 'series'> {
  const line = { stroke: colourOf('line'), width: 1 };
  const axis = {
    stroke: colourOf('soft'),
    font: `12px ${family}`,
    ticks: { show: false },
    grid: { ...line, show: true },
  };
  return {
    legend: { show: false },
    cursor: { sync: { key: 'traffic' }, y: false, points: { show: false }, drag: { x: false, y: false } },
    padding: [18, 8, 0, 0],
    scales: {
      x: { range: (_, min, max) => [Math.max(max - spanSeconds, Math.min(min, max - spanSecondsMin)), max] },
      y: { range: (_, __, max) => [0, Math.max(unit === 'ms' ? 5 : 1, max * 1.15)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 24,
        incrs: [10, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200],
        space: 70,
        values: (plot, at, _, __, step) => at.map((second) => timeOf(second, plot, step)),
      },
      {
        ...axis,
        size: unit === 'ms' ? 52 : 44,
        space: 26,
        values: (_, at) =>
          at.map((value) => (unit === 'ms' ? (value === 0 ? '0' : formatMs(value)) : compact.format(value))),
      },
    ],
    hooks: {
      draw: [(plot) => markDeaths(plot, deaths()), ...draw],
      setCursor: [({ cursor }) => hover(cursor.idx ?? null)],
    },
  };
}

function markDeaths(plot: uPlot, deaths: readonly Happening[]): void {
  const { ctx, bbox } = plot;
  const ratio = devicePixelRatio;
  ctx.save();
  ctx.strokeStyle = ctx.fillStyle = colourOf('moved');
  ctx.lineWidth = ratio;
  ctx.font = boldFont(ratio);
  ctx.textAlign = 'left';
  let labelEnd = 0;
  for (const { at, node } of deaths) {
    const x = Math.round(plot.valToPos(at / 1000, 'x', true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.setLineDash([3 * ratio, 3 * ratio]);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    const label = `${node} died`;
    const { width } = ctx.measureText(label);
    const left = Math.min(x - width / 2, ctx.canvas.width - width);
    if (left < labelEnd) continue;
    ctx.fillText(label, left, bbox.top - 8 * ratio);
    labelEnd = left + width + 4 * ratio;
  }
  ctx.restore();
}
