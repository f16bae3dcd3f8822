import { url as inspectorUrl } from 'node:inspector';
import { performance } from 'node:perf_hooks';
import { beatMs, numberOf, type ProcessUsage, type View } from '@limpet/core';
import { every, type ProcessGroup, processPace, watchUsage } from '@limpet/system';
import type { RunningRequests } from './admission/running-requests.ts';
import type { MemoryFindings } from './app-memory/memory-findings.ts';
import type { SessionFindings } from './app-sessions/session-findings.ts';
import type { ControlClient, ViewFeed } from './control/control-client.ts';
import type { StoreOptions, WorkerStore } from './store/store.ts';

/** How often statistics are sent, in milliseconds. While sessions move they go with every heartbeat, for the progress of commands. */
const statsEveryMs = 500;

/** Sends the supervisor heartbeats and statistics. Returns a function that reports that the worker is done with a view. `group`: the command of `--as-is`. */
export function startReports(
  control: ControlClient,
  views: ViewFeed,
  store: WorkerStore,
  running: RunningRequests,
  webSockets: { readonly size: number },
  findings: SessionFindings,
  memory: MemoryFindings,
  group: ProcessGroup | null,
): StoreOptions['done'] {
  const ownUse = watchUsage();
  const use = (): ProcessUsage => {
    const own = ownUse();
    if (group === null) return own;
    const { cpuMs, memoryBytes } = group.measure();
    return { ...own, cpuMs: own.cpuMs + cpuMs, memoryBytes: own.memoryBytes + memoryBytes };
  };
  let done: View | null = null;
  const sendStats = (): void => {
    const { current } = views;
    const stats = store.stats();
    const appSessions = findings.current;
    control.send({
      kind: 'stats',
      view: current && numberOf(current),
      inFlight: running.size,
      webSockets: webSockets.size,
      use: use(),
      ...stats,
      ...(appSessions && { appSessions }),
      ...(findings.isStoreUnused && { isStoreUnused: true as const }),
      appMemory: memory.current,
    });
  };
  // At once, so that the supervisor knows before it prints the banner.
  findings.onChange(sendStats);
  memory.onChange(sendStats);
  // At a full stop, the supervisor tells from this count how many sessions are not saved.
  control.onMessage(({ kind }) => kind === 'flush' && sendStats());
  let beatAtMs = 0;
  const beat = (): void => {
    beatAtMs = performance.now();
    // A client may attach to an open inspector at any time, and its breakpoint stops the heartbeats.
    control.send({ kind: 'beat', inspected: inspectorUrl() !== undefined, debuggerPort: process.debugPort });
  };
  // One turn of many slow requests delays all timers. A worker that gets from one request to the next is busy, and does not hang.
  let restedMs = 0;
  running.onProgress = () => {
    const nowMs = performance.now();
    if (nowMs - beatAtMs <= 2 * beatMs) return;
    // Within one turn, a worker cannot learn that its cluster has woken. So only one that has rested since may leave the heartbeat out.
    const { idleTime } = performance.nodeTiming;
    if (processPace.isQuiet && idleTime !== restedMs) [restedMs, beatAtMs] = [idleTime, nowMs];
    else beat();
  };
  every(beatMs, () => {
    beat();
    const { current } = views;
    const isMoving = current !== null && (current !== done || current.leaving.length > 0);
    if (isMoving) sendStats();
  });
  every(statsEveryMs, sendStats);
  return (view, counts) => {
    if (view !== done) sendStats();
    done = view;
    control.send({ kind: 'done', view: numberOf(view), ...counts });
  };
}
