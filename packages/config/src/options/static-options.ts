import { resolve } from 'node:path';
import { list, toggle } from '../parsing/option-readers.ts';
import type { OptionTable } from '../parsing/reader.ts';

export interface StaticFolder {
  /** The start of the URL's path, decoded and without a final slash. Empty for the whole site. */
  readonly prefix: string;
  readonly folder: string;
}

/** The files of one version of a site. All paths are absolute, and may lead through symlinks. */
export interface StaticPlan {
  /** The longest prefix comes first. */
  readonly folders: readonly StaticFolder[];
  /** Files and folders that are never served. `why` is the reason for the log. */
  readonly withheld: readonly { readonly path: string; readonly why: string }[];
  /** Files and folders that the app can write. They may have uploads, which must not run scripts as the site. */
  readonly sandboxed: readonly string[];
  /** The globs of `--publish`, for the paths of URLs. Each begins with a slash. */
  readonly published?: readonly string[];
  /** The site has no app and no upstream, so nobody can upload. */
  readonly isAlone?: true;
  /** Without an app: the working directory, in which `limpet run` runs a command. */
  readonly cwd?: string;
}

/** Splits a value of `--static`. */
export function parseStaticFolder(text: string): StaticFolder {
  const [, prefix = '', folder = text] = /^(\/[^=]*)=(.*)$/s.exec(text) ?? [];
  return { prefix: prefix === '/' ? '' : prefix, folder };
}

/** Undefined unless a path that is served can begin with the text. */
function readPrefix(text: string): string | undefined {
  const prefix = text.replace(/\/$/, '');
  return /^(?:\/(?:\.well-known|[^./][^/]*))*$/.test(prefix) && !/[?#%*\\\p{Cc}]/u.test(prefix) ? prefix : undefined;
}

function readFolder(text: string, base: string): string | undefined {
  const written = parseStaticFolder(text);
  const prefix = readPrefix(written.prefix);
  if (prefix === undefined || written.folder === '' || text.includes('\0')) return undefined;
  const folder = resolve(base, written.folder);
  return prefix === '' && !folder.includes('=') ? folder : `${prefix || '/'}=${folder}`;
}

export const staticOptions = {
  static: {
    reader: list(
      '<folder>',
      'folders such as public, or /uploads=data/uploads for the paths below /uploads',
      readFolder,
    ),
    byDefault: '',
    takes: 'now',
    means:
      'Folder of static files for Limpet to serve, or /prefix=folder to serve them under a URL prefix. You can repeat this flag. Without an app, the folders are the whole site.',
    effect: 'Anyone can read these files, because requests for them bypass the app and its authentication.',
  },
  spa: {
    reader: toggle,
    byDefault: 'false',
    takes: 'now',
    means:
      "Serves the 200.html or index.html of --static for an unknown page, as a single-page app needs. If you also run an app, that file replaces the app's 404 response to a browser.",
    effect: 'A missing script or image still gets 404.',
  },
  immutable: {
    reader: list('<prefix>', 'paths such as /assets, without wildcards', (text) =>
      text.startsWith('/') ? readPrefix(text)?.replace(/^$/, '/') : undefined,
    ),
    byDefault: '',
    takes: 'now',
    means: 'Path under which browsers may cache static files for a year, such as /assets. You can repeat this flag.',
    effect:
      'Use it only where each build gives changed files new names. Browsers revalidate all other files before each use.',
  },
  publish: {
    // The list is split at commas, so a glob cannot have braces.
    reader: list('<glob>', 'paths or globs such as /data/db.json or /examples/**/*.py, without braces', (text) =>
      /[{}\p{Cc}]/u.test(text) ? undefined : text.replace(/^(?:\.?\/)?/, '/'),
    ),
    byDefault: '',
    takes: 'now',
    means:
      'URL path or glob of static files to serve although they look private, such as /examples/**/*.py. You can repeat this flag.',
    effect: "Anyone can read the matching files. It never applies to uploads, or to Limpet's own files.",
  },
} satisfies OptionTable;
