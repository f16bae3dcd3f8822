import type { SpawnedCluster } from './cluster.ts';
import { runLimpet } from './command.ts';

/** Runs a `limpet` command against the cluster, expects success, and returns its output. */
export async function operate(
  { folder, runDir, output }: SpawnedCluster,
  ...words: readonly string[]
): Promise<string> {
  const { code, stdout, stderr } = await runLimpet([...words, '--run-dir', runDir], { folder, timeoutMs: 240_000 });
  if (code !== 0)
    throw new Error(`limpet ${words.join(' ')}: exit ${code}: ${stdout}${stderr}\n${output().slice(-3_000)}`);
  return stdout;
}
