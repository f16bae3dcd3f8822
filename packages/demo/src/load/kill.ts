import { setTimeout as sleep } from 'node:timers/promises';
import { type KillReport, type NodeList, runLimpet } from '../limpet-command.ts';

/** Why `node` cannot be killed, or null. */
export async function refuseKill(runDir: string, node: string): Promise<string | null> {
  const status = await runLimpet<NodeList>(runDir, 'status').catch((error: Error) => error);
  if (status instanceof Error) return status.message;
  const running = status.nodes.filter(({ pid }) => pid !== null).map(({ id }) => id);
  return running.includes(node)
    ? null
    : `${node} does not run, so it cannot be killed. These nodes run: ${running.join(', ')}`;
}

/** Kills the node after `delayMs`, unless `loadEnded` aborts first. Resolves with the report, or with why there is none. */
export async function killLater(
  runDir: string,
  node: string,
  delayMs: number,
  loadEnded: AbortSignal,
): Promise<KillReport | string> {
  try {
    await sleep(delayMs, null, { signal: loadEnded });
  } catch {
    return `${node} was not killed, because the load ended first`;
  }
  return runLimpet<KillReport>(runDir, 'kill', node).catch((error: Error) => error.message);
}

/** Says so if the kill has come after the load's last response, as after Ctrl-C or `--requests`. Null otherwise. */
export const findLateKill = ({ node, at }: Pick<KillReport, 'node' | 'at'>, lastResponseAt: number): string | null =>
  at <= lastResponseAt ? null : `${node} was killed only after the load had ended, so these counts show no failover`;

/** `n3 was killed under the load; n1, n2 and n4 took over its 48 sessions`. */
export function formatKill({ node, sessions, took }: KillReport): string {
  const buddies = Object.keys(took)
    .filter((name) => took[name] !== 0)
    .sort();
  const names = new Intl.ListFormat('en-GB').format(buddies);
  return `${node} was killed under the load${buddies.length === 0 ? '' : `; ${names} took over its ${sessions} sessions`}`;
}
