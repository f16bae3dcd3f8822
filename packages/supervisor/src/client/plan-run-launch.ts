import type { Config } from '@limpet/config';
import { runLaunch } from '../processes/launch-specs.ts';
import { runDirectoryAt } from '../run-directory/run-directory.ts';
import { readDesiredState } from '../settings/desired-state-file.ts';
import { planStart } from '../settings/releases.ts';

/** The result of the query `run-launch` if this process started the cluster now. */
export function planRunLaunch(options: Config, release: string | null): ReturnType<typeof runLaunch> {
  const { desired } = planStart(options, readDesiredState(runDirectoryAt(options.runDir).desiredState));
  return runLaunch(options, desired.versions[0], options.port, release);
}
