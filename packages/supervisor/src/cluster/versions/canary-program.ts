import type { AppProgram } from '../../base/desired-state.ts';
import { badCommand } from '../../base/events.ts';
import { canaryNamed } from '../../rules/operations/promotion.ts';
import type { ClusterWith } from '../context.ts';
import { checkModules } from './check-modules.ts';

/** The program that a canary runs, in its own release, wherever the link points now. Rejects if new workers would load other code. */
export async function findCanaryProgram(cluster: ClusterWith<'control'>, name: string): Promise<AppProgram> {
  const { program, nodes } = canaryNamed(cluster.desired, name);
  if (program === null) throw badCommand(`${name} is not a canary`);
  const replies = await checkModules(cluster, nodes);
  // An app may require a JSON file that it also writes.
  const changed = replies.find((reply) => reply?.file?.endsWith('.json') === false)?.file;
  if (!changed) return program;
  throw badCommand(
    `${changed} has changed since ${name} started, so new nodes would not run the canary's code. Start another canary, or use limpet deploy`,
  );
}
