// What a start and `limpet check` tell the owner about the folders of `--static`.
import { type Dirent, readdirSync, statSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import { checkFile, type FileVerdict, leavesFolders } from './check-file.ts';
import { type FileName, locate, realOf } from './file-place.ts';
import { HeadersFile } from './headers-file.ts';
import { explainOwnName, explainPrivateName } from './withheld-files.ts';

const problemsMax = 10;
const namesPerReasonMax = 5;

/** A file's name may have a line break, or a command for the terminal. */
const printable = (path: string): string => path.replace(/[\p{Cc}\p{Zl}\p{Zp}]/gu, encodeURIComponent);

const entriesOf = (folder: string): readonly Dirent[] =>
  attempt(() => readdirSync(folder, { withFileTypes: true }), []);

/** The lines of the `_headers` files that are skipped. */
export const findHeaderProblems = (plan: StaticPlan): readonly string[] =>
  plan.folders.flatMap(({ prefix, folder }) => {
    const file = new HeadersFile({ plan, prefix }, realOf(folder));
    file.update();
    const { problems } = file.parsed;
    const more = problems.length > problemsMax ? [`${problems.length - problemsMax} more lines have problems`] : [];
    return [...problems.slice(0, problemsMax), ...more].map((problem) => `${printable(file.path)}: ${problem}`);
  });

/** A few lines about the withheld files. It skips uploads, which can be millions, and gives up after `budgetMs`. */
export async function describeWithheld(plan: StaticPlan, budgetMs = 2_000): Promise<readonly string[]> {
  const endMs = performance.now() + budgetMs;
  const byReason = new Map<string, string[]>();
  const notes: string[] = [];
  let canPublish = false;
  let count = 0;
  // The shallow names come first.
  const folders: FileName[] = plan.folders.map(({ prefix, folder }) => ({ plan, prefix, folder, rest: '/' }));
  for (const name of folders.values().flatMap(listNames)) {
    if (performance.now() >= endMs) {
      notes.push(`--static has checked only the first ${count} names. The log names any other file that it withholds.`);
      break;
    }
    count += 1;
    // The supervisor runs this beside its other work.
    await nextTurn();
    const path = printable(name.prefix + name.rest);
    if (/^\/_headers(?:\.txt)?$/i.test(name.rest) && name.rest !== '/_headers')
      notes.push(`--static reads no headers from ${path}: name the file _headers`);
    const verdict = name.rest.endsWith('/') ? judgeFolder(name) : await checkFile(name).catch(() => null);
    // A symlink may lead to its own parent.
    if (verdict === null && name.rest.endsWith('/') && !name.isLink) folders.push(name);
    if (verdict?.kind === 'public') verdict.reader.close();
    if (verdict?.kind !== 'withheld' || verdict.by === 'limpet') continue;
    byReason.getOrInsert(verdict.why, []).push(path);
    canPublish ||= verdict.by === 'guess';
  }
  const lines = [...byReason].map(([why, paths]) => {
    const more = paths.length > namesPerReasonMax ? ` and ${paths.length - namesPerReasonMax} more` : '';
    return `--static withholds ${paths.slice(0, namesPerReasonMax).join(', ')}${more}: ${why}`;
  });
  const remedy = canPublish ? ['If such a file is meant to be public, pass its path or a glob to --publish.'] : [];
  return [...lines, ...remedy, ...notes];
}

/** The files and folders in a folder. The name of a folder ends with a slash. */
function* listNames(parent: FileName): Generator<FileName & { readonly isLink: boolean }> {
  if (attempt(() => locate(parent).isUpload, false)) return;
  for (const entry of entriesOf(parent.folder + parent.rest)) {
    const [rest, isLink] = [parent.rest + entry.name, entry.isSymbolicLink()];
    const target = isLink ? attempt(() => statSync(parent.folder + rest), null) : entry;
    if (target?.isFile()) yield { ...parent, rest, isLink };
    else if (target?.isDirectory()) yield { ...parent, rest: `${rest}/`, isLink };
  }
}

/** Null unless all files in the folder are withheld. */
function judgeFolder(name: FileName): FileVerdict | null {
  const place = attempt(() => locate(name), null);
  if (place === null) return null;
  if (place.belowRoot === null) return leavesFolders;
  const own = place.whyWithheld ?? explainOwnName(name.rest);
  if (own !== null) return { kind: 'withheld', why: own, by: 'limpet' };
  const why = explainPrivateName(name.rest);
  // No wildcard matches a leading dot.
  const hidden = /\/\.(?!well-known\/)[^/]*/.exec(name.rest)?.[0] ?? '';
  const mayBePublished = name.plan.published?.some((glob) => glob.includes(hidden) || /\/\.[^/]*[*?[]/.test(glob));
  return why === null || mayBePublished ? null : { kind: 'withheld', why, by: 'guess' };
}
