import type { DeathReport, Snapshot } from '@limpet/supervisor';

/** Applies a death report at once. The next snapshot can come half a second later, which is too late to show the failover. */
export function withDeath(snapshot: Snapshot, report: DeathReport): Snapshot {
  const { status, pairs } = snapshot;
  const isKnown = status.lastDeaths.some(({ node, at }) => node === report.node && at === report.at);
  if (isKnown || report.complete) return snapshot;
  const nodes = status.nodes.map((node) =>
    node.id === report.node
      ? { ...node, health: 'dead' as const, pid: null, uptimeMs: null, sessions: { primary: 0, buddy: 0 }, inFlight: 0 }
      : node,
  );
  return {
    ...snapshot,
    status: {
      ...status,
      ...{ nodes, view: report.view, settled: false, lastDeaths: [...status.lastDeaths, report] },
      ring: status.ring.filter((id) => id !== report.node),
    },
    pairs: pairs.filter(({ primary, buddy }) => primary !== report.node && buddy !== report.node),
  };
}
