import { availableParallelism, cpus, loadavg, release } from 'node:os';

export interface Machine {
  readonly text: string;
  readonly processors: number;
  /** One-minute load average before the run. */
  readonly loadBefore: number;
}

export const describeMachine = (): Machine => ({
  text: `${cpus()[0]?.model ?? process.arch}, ${availableParallelism()} processors, ${process.platform} ${release()}, Node ${process.versions.node}`,
  processors: availableParallelism(),
  loadBefore: loadavg()[0] ?? 0,
});
