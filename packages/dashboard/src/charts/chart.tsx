import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { useWidth } from '../style/hooks.ts';

interface ChartProps {
  readonly data: uPlot.AlignedData;
  /** The chart is recreated when `look` changes, because its series and colours are fixed at creation. */
  readonly options: () => Omit<uPlot.Options, 'width' | 'height'>;
  readonly look: string;
  /** Text for screen readers. */
  readonly label: string;
}

const height = 140;

export function Chart({ data, options, look, label }: ChartProps) {
  const [box, width] = useWidth<HTMLDivElement>(0);
  const plot = useRef<uPlot | null>(null);
  useEffect(() => {
    if (box.current === null || width === 0) return;
    plot.current = new uPlot({ ...options(), width, height }, data, box.current);
    return () => plot.current?.destroy();
  }, [look, width > 0]);
  useEffect(() => plot.current?.setSize({ width, height }), [width]);
  // Before the browser paints, so that the charts and the rest of the page change in one frame.
  useLayoutEffect(() => plot.current?.setData(data), [data]);
  return <div ref={box} class="chart" role="img" aria-label={label} style={{ height: `${height}px` }} />;
}
