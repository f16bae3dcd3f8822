import { formatDuration } from '@limpet/config';
import type { Status } from '@limpet/supervisor';

type Sleep = NonNullable<Status['sleep']>;

/** What the status and the install say about `--sleep-after`. */
export function formatSleep({ afterMs, obstacle, isFallingAsleep }: Sleep): string {
  if (isFallingAsleep) return 'the site is falling asleep';
  const rule = `after ${formatDuration(afterMs)} without a request`;
  return obstacle === null
    ? `the site sleeps ${rule}`
    : `the site does not sleep ${rule}: it stays awake because ${obstacle}`;
}

const remedy = 'To keep them, see "Sessions" in Limpet\'s docs/sleep.md';

/** The status of a new service may not show yet where the app keeps its sessions, so the install also names that risk. */
export function warnOfSleep({ endsSessions }: Sleep, isInstall = false): readonly string[] {
  if (endsSessions) return [`warning: sleep signs users out, because their sessions do not outlive a stop. ${remedy}`];
  return endsSessions === null && isInstall
    ? [`if the app keeps sessions in its memory, sleep signs users out. ${remedy}`]
    : [];
}
