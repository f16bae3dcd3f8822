// Applies all rules to one file. A request and the list of withheld files both use this, so they cannot disagree.
import { createRequire } from 'node:module';
import { extname, matchesGlob } from 'node:path';
import { type FileName, type FilePlace, locate } from './file-place.ts';
import { FileReader, isForbidden, isMissing } from './file-reader.ts';
import {
  explainOwnName,
  explainPrivateContent,
  explainPrivateName,
  hasOnlyPublicKeys,
  isKeyName,
} from './withheld-files.ts';

export type FileVerdict =
  /** The caller closes the reader. */
  | { readonly kind: 'public'; readonly place: FilePlace; readonly reader: FileReader }
  /** `by`: a rule that `--publish` can lift, one for Limpet's own files, or one for the file's place. */
  | { readonly kind: 'withheld'; readonly why: string; readonly by: 'guess' | 'limpet' | 'place' }
  /** It was overwritten or deleted during the check. */
  | { readonly kind: 'changed' };

/** A private key is looked for in so many bytes at the start of a file. */
const sniffedBytes = 17 * 1024;
/** Mozilla's bundle of certificates has a quarter of this. */
const keyFileBytesMax = 1024 * 1024;

const changed: FileVerdict = { kind: 'changed' };
const unreadable: FileVerdict = { kind: 'withheld', why: "Limpet's user may not read it", by: 'place' };
export const leavesFolders: FileVerdict = {
  kind: 'withheld',
  why: 'a symlink leads out of the folders of --static. To serve its target, add --static /<prefix>=<target>',
  by: 'place',
};

const require = createRequire(import.meta.url);
/** The table of types is large, so only a site with files loads it. */
let types: { contentType(extension: string): string | false } | undefined;

export function typeOf(path: string): string {
  types ??= require('mime-types');
  // The table has `application/node` for it, which browsers do not run.
  return types?.contentType(extname(path).replace(/^\.cjs$/i, '.js')) || 'application/octet-stream';
}

/** The file stays open from its check to its response, so a rename cannot take it away. */
export async function checkFile(name: FileName): Promise<FileVerdict> {
  try {
    return await check(name);
  } catch (error) {
    if (isForbidden(error)) return unreadable;
    if (isMissing(error)) return changed;
    throw error;
  }
}

async function check(name: FileName): Promise<FileVerdict> {
  const place = locate(name);
  if (place.belowRoot === null) return leavesFolders;
  // The rules apply both to the requested name and to the target of its symlink.
  const names = [...new Set([name.rest, place.belowRoot])];
  const own = place.whyWithheld ?? names.map(explainOwnName).find((why) => why !== null);
  if (own !== undefined) return { kind: 'withheld', why: own, by: 'limpet' };
  const globs = place.isUpload ? [] : (name.plan.published ?? []);
  const isPublished = names.every((one) => globs.some((glob) => matchesGlob(name.prefix + one, glob)));
  const by = place.isUpload ? 'place' : 'guess';
  const byName = isPublished ? undefined : names.map(explainPrivateName).find((why) => why !== null);
  if (byName !== undefined) return { kind: 'withheld', why: byName, by };

  using unlessPublic = new DisposableStack();
  const reader = unlessPublic.use(FileReader.open(place.realPath));
  const { stats } = reader.file;
  if (!stats.isFile()) return changed;
  if (!isPublished) {
    const isKey = names.some(isKeyName);
    const start = await readStart(reader, Math.min(stats.size, isKey ? keyFileBytesMax : sniffedBytes));
    if (start === null) return changed;
    if (isKey && !(start.length === stats.size && hasOnlyPublicKeys(start)))
      return { kind: 'withheld', why: 'its name suggests a key file', by };
    // A `.cjs` file is more often a server's configuration than a script for browsers.
    const why = explainPrivateContent(start, /\.cjs$/i.test(name.rest) ? '' : typeOf(name.rest));
    if (why !== null) return { kind: 'withheld', why, by };
  }
  unlessPublic.move();
  return { kind: 'public', place, reader };
}

/** One byte in each character. Null if the file has changed. */
async function readStart(reader: FileReader, bytes: number): Promise<string | null> {
  let start = '';
  const append = (piece: Buffer): void => {
    start += piece.toString('latin1');
  };
  while (start.length < bytes) if (!(await reader.read(start.length, bytes, append))) return null;
  return start;
}
