import { basename, join } from 'node:path';
import { isInside } from '../files/app-files.ts';
import { folderNames } from '../releases/release-record.ts';

/* What a snapshot leaves out. Only places count that Limpet or a package manager fills: a visitor could upload a CACHEDIR.TAG. */

export interface LeftOut {
  readonly path: string;
  /** If present, `path` is the beginning of names, and these paths stay all the same. */
  readonly except?: readonly string[];
}

const allIn = (folder: string, except: readonly string[]): LeftOut => ({
  path: `${folder}/`,
  except: except.map((name) => join(folder, name)),
});

export const isLeftOut = (rules: readonly LeftOut[], file: string): boolean =>
  rules.some(({ path, except }) =>
    except === undefined ? file === path : file.startsWith(path) && !except.some((one) => isInside(file, one)),
  );

/** The service's own folder is the home of its user. The browsers stay, because only the next build would download them again. */
export const cachesIn = (state: string): readonly LeftOut[] => [
  ...['.npm', '.local/share/pnpm/store', '.bun/install/cache'].map((path) => ({ path: join(state, path) })),
  allIn(join(state, '.cache'), ['ms-playwright', 'puppeteer']),
];

/** These describe processes of this machine, or can be made again. */
const runtimeNames = [
  ...['cluster.json', 'processes.json', 'options.json', 'session-log.json', 'sockets', 'lock', 'logs'],
  ...['compile-cache', 'next-cache', 'tested-version'],
];

/** The sessions of a service that runs on would undo each later sign-out. */
export const runtimeFilesIn = (runDir: string, isStopped: boolean): readonly LeftOut[] => [
  ...[...runtimeNames, ...(isStopped ? [] : ['sessions'])].map((name) => ({ path: join(runDir, name) })),
  ...['sessions/limpet-log-', 'notifications.json', 'notify-command.'].map((name) => ({
    path: join(runDir, name),
    except: [],
  })),
];

/** All releases but the live one, also those that pushes make during the backup, and the files of which the snapshot has frozen copies. */
export const pushFilesIn = (state: string, live: string): readonly LeftOut[] => [
  ...['releases', ...folderNames].map((folder) => allIn(join(state, folder), [basename(live)])),
  ...['repo.git', 'current', 'previous', 'pending', 'shared.txt'].map((name) => ({ path: join(state, name) })),
];

/** restic expands variables in a file of patterns, and trims its lines. */
const escapePattern = (path: string): string =>
  path.replace(/[\\*?[\]]/g, '\\$&').replace(/\$| $|[^\S ]|\p{Cc}/gu, (sign) => (sign === '$' ? '$$' : '[^!-~]'));

/** For `restic backup --exclude-file`, where the paths are below `top`. The last pattern that matches a path decides. */
export function formatExcludes(rules: readonly LeftOut[], top: string): string {
  const patternOf = (path: string): string => escapePattern(top + path);
  const wide = rules.flatMap(({ path, except }) =>
    except === undefined ? [] : [`${patternOf(path)}*`, ...except.map((one) => `!${patternOf(one)}`)],
  );
  const exact = rules.flatMap(({ path, except }) => (except === undefined ? patternOf(path) : []));
  return [...wide, ...exact].map((line) => `${line}\n`).join('');
}
