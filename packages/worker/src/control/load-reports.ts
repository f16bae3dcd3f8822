import { performance } from 'node:perf_hooks';
import { loadReportMs, numberOf, type ToSupervisor } from '@limpet/core';
import type { ViewFeed } from './control-client.ts';

/** While the view has a slow start, reports how busy this worker is. The supervisor paces the steps by that. */
export function reportLoadInSlowStart(views: ViewFeed, send: (message: ToSupervisor) => void): void {
  let timer: NodeJS.Timeout | undefined;
  views.subscribe(() => {
    clearInterval(timer);
    const view = views.current;
    if (view?.slowStart === undefined) return;
    let last = performance.eventLoopUtilization();
    timer = setInterval(() => {
      const now = performance.eventLoopUtilization();
      send({ kind: 'load', view: numberOf(view), busy: performance.eventLoopUtilization(now, last).utilization });
      last = now;
    }, loadReportMs).unref();
  });
}
