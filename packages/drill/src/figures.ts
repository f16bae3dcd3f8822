import { cpus } from 'node:os';
import { type Percentiles, Samples } from './counters.ts';
import { type FaultKind, faultKinds } from './fault-kinds.ts';
import { countedMax } from './faults.ts';
import { type DrillResult, isPassed } from './run.ts';

export type DrillReport = ReturnType<typeof describeDrill>;

const timesOf = (values: readonly (number | null)[]): Percentiles | null => {
  const samples = new Samples();
  for (const value of values) if (value !== null) samples.add(value);
  return samples.summary();
};

/** The report of a drill, as `--json` prints it. */
export function describeDrill(result: DrillResult) {
  const { plan, counters, registry, faults, seconds, kills, nodes, balancers, copies } = result;
  const { made, ended, left, aliveMost, heldMost, heldMax } = registry;
  const reports = faults.flatMap((fault) => fault.reports);
  const { notes, evidence, latency, unacknowledged, isWhole: _, ...counts } = counters;
  const workers = faults.filter(({ kind }) => kind === 'kill' || kind === 'double');
  return {
    passed: isPassed(result),
    seed: plan.seed,
    machine: { node: process.version, processors: cpus().length, platform: `${process.platform} ${process.arch}` },
    cluster: { nodes, balancers, copies, app: plan.app },
    load: { sessions: plan.sessions, connections: plan.connections, rate: plan.rate },
    seconds,
    kills,
    /** Null if only time limits the drill. */
    killsWanted: plan.kills,
    requestsWanted: plan.requests,
    requestsPerSecond: counters.requests / seconds,
    latencyMs: latency.summary(),
    ...counts,
    sessions: {
      made,
      ended,
      left,
      aliveMost,
      heldMost,
      heldMax,
      /** The highest count that the cluster reported after a fault, including the app's own sessions. */
      countedMost: countedMax(faults),
    },
    firstSuccessMs: timesOf(workers.map(({ firstSuccessMs }) => firstSuccessMs)),
    faults: faultKinds.flatMap((kind) => describeKind(kind, result)),
    /** The phases of a failover; `deathRows` of the report says what each is. */
    deaths: {
      detected: timesOf(reports.map(({ detectedMs }) => detectedMs)),
      published: timesOf(reports.map(({ report }) => report.publishedMs)),
      disk: timesOf(reports.map(({ report }) => report.diskMs)),
      probe: timesOf(reports.map(({ report }) => report.servedAfterMs)),
      copies: timesOf(reports.map(({ report }) => report.copiesAfterMs)),
      back: timesOf(reports.map(({ report }) => report.backAfterMs)),
    },
    endings: countEndings(reports.map(({ report }) => report.how)),
    /** Peak memory of the drill process, which must not grow with the number of requests. */
    memoryBytes: process.resourceUsage().maxRSS * 1024,
    /** Upper bound of the failure rate per kill at 95 % confidence, if no failure was seen. */
    ruleOfThree: kills > 0 ? 3 / kills : null,
    trouble: result.trouble,
    notes,
    evidence,
  };
}

/** Number of worker deaths by exit status. */
function countEndings(how: readonly string[]): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const one of how) counts[one] = (counts[one] ?? 0) + 1;
  return counts;
}

function describeKind(kind: FaultKind, { faults, counters }: DrillResult) {
  const own = faults.filter((fault) => fault.kind === kind);
  if (own.length === 0) return [];
  return [
    {
      kind,
      faults: own.length,
      kills: own.reduce((sum, { kills }) => sum + kills, 0),
      firstSuccess: timesOf(own.map(({ firstSuccessMs }) => firstSuccessMs)),
      settled: timesOf(own.map(({ settledMs }) => settledMs)),
      unacknowledged: counters.unacknowledged.get(kind) ?? { unknown: 0, ran: 0, refused: 0 },
    },
  ];
}
