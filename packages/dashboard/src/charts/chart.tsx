import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { useWidth } from '../style/hooks.ts';

interface ChartProps {
  readonly data: uPlot.AlignedData;
  /** Made anew when `look` changes: series and colours are fixed for a chart's life. */
  readonly options: () => Omit<uPlot.Options, 'width' | 'height'>;
  readonly look: string;
  readonly height: number;
  /** For who cannot see it. */
  readonly label: string;
}

export function Chart({ data, options, look, height, label }: ChartProps) {
  const [box, width] = useWidth<HTMLDivElement>(0);
  const plot = useRef<uPlot | null>(null);
  useEffect(() => {
    if (box.current === null || width === 0) return;
    plot.current = new uPlot({ ...options(), width, height }, data, box.current);
    return () => plot.current?.destroy();
  }, [look, width > 0]);
  useEffect(() => plot.current?.setSize({ width, height }), [width]);
  useEffect(() => plot.current?.setData(data), [data]);
  return <div ref={box} class="chart" role="img" aria-label={label} style={{ height: `${height}px` }} />;
}
