import { printable } from '@limpet/core';
import { isNextOutput } from '../files/next-output.ts';
import { realOf } from '../machine/changes.ts';
import { type Account, asUser } from '../machine/machine.ts';
import { type Service, workingFolderOf } from '../records/installed-services.ts';
import type { Place } from './choose-place.ts';

/**
 * Returns a filter for the paths of `--writable` and `--shared` that leaves out what Next.js makes, and says so. Releases must not share
 * such a path. Without releases, the next build would read what the app has written there.
 */
export function skipNextOutput(
  place: Place,
  installed: Service | undefined,
  account: Account | null,
  say: (line: string) => void,
): (path: string) => boolean {
  const roots = asUser(account, () => [place.folder, realOf(workingFolderOf(place)) ?? []].flat());
  const said = new Set<string>();
  return (path) => {
    if (!asUser(account, () => roots.some((root) => isNextOutput(root, path)))) return true;
    // The app owns that folder already, and the record is what keeps root from running it.
    const isKept = !place.hasReleases && installed?.writable?.includes(path) === true;
    const line = place.hasReleases
      ? `${path} is not shared, because Next.js makes it for one build. Each release has its own, which the app can write`
      : isKept
        ? `warning: the app can write ${path}, which your next build reads, and Next.js no longer needs that. Install with --drop writable=${path}, delete ${path}, and build again`
        : `${path} stays read-only, because your next build reads it. Next.js saves its caches in the service's run directory instead`;
    if (!said.has(path)) say(printable(line));
    said.add(path);
    return isKept;
  };
}
