import { posix } from 'node:path';
import { readSource } from './source-text.ts';
import { isCode, isTest, type SourceFile } from './tree.ts';

const folderFilesMax = 25;
/** It has a file for each command, so its names are a list that users know. */
const commandsFolder = 'packages/cli/src/commands';

/** Folders with too many files to take in at a glance. Sources and tests are counted separately. */
export function findLargeFolders(files: readonly SourceFile[]): readonly string[] {
  const counts = new Map<string, number>();
  for (const { path } of files.filter((file) => isCode(file.path) && posix.dirname(file.path) !== commandsFolder)) {
    const group = `${isTest(path) ? 'test' : 'source'} files in ${posix.dirname(path)}`;
    counts.set(group, (counts.get(group) ?? 0) + 1);
  }
  return [...counts].filter(([, count]) => count > folderFilesMax).map(([group, count]) => `${count} ${group}`);
}

/** Words that names must not contain, each with the usual term. */
const retiredWords = new Map(
  Object.entries({
    attendance: 'auto-restart',
    burial: 'tombstone',
    clue: 'affinity key',
    company: 'client group',
    contestant: 'setup',
    corpse: 'exit',
    deed: 'action',
    desk: 'request handler',
    dice: 'rng',
    door: 'endpoint, socket',
    farewell: 'lingering close',
    heir: 'successor',
    journey: 'forwarder',
    kin: 'sibling',
    newcomer: 'new client',
    orphanage: 'orphan timer',
    parcel: 'batch, message',
    passage: 'request context',
    patience: 'timeout, wait budget',
    reception: 'admission',
    roster: 'registry',
    seat: 'candidate',
    sighting: 'stats',
    taught: 'learned',
    traveller: 'request context',
    wish: 'desired state, request',
  }),
);

const declaredName = /(?:\b(?:class|interface|type|function|const|let|readonly)\s+|#)(\w+)/g;

function usualTermsFor(name: string): readonly string[] {
  const words = (name.match(/[A-Z]?[a-z]+/g) ?? []).map((word) => word.toLowerCase());
  return words.flatMap((word) => retiredWords.get(word.replace(/(?<=sh)es$|s$/, '')) ?? []);
}

/** File names and declared names with a retired word. Strings are not checked: stored formats keep their words. */
export function findRetiredWords(files: readonly SourceFile[]): readonly string[] {
  return files
    .filter(({ path }) => isCode(path))
    .flatMap(({ path, text }) => {
      const declared = [...readSource(text).code.matchAll(declaredName)].map(([, name = '']) => name);
      return [path, ...new Set(declared)].flatMap((name) =>
        usualTermsFor(name).map((term) => `${path}: ${name}: use "${term}"`),
      );
    });
}

const exportedType = /^export (?:abstract )?(?:class|interface|type) (\w+)/gm;

/** Type names that several files of the packages declare and export, each with those files. */
export function findAmbiguousTypes(files: readonly SourceFile[]): Readonly<Record<string, readonly string[]>> {
  const declaredIn = new Map<string, readonly string[]>();
  for (const { path, text } of files.filter((file) => /^packages\/.*\.tsx?$/.test(file.path))) {
    for (const [, name = ''] of text.matchAll(exportedType)) {
      declaredIn.set(name, [...(declaredIn.get(name) ?? []), path]);
    }
  }
  return Object.fromEntries([...declaredIn].filter(([, paths]) => paths.length > 1));
}

const classDeclaration = /(\/\*\*(?:(?!\*\/).)*\*\/\n)?^(?:export )?(?:abstract )?class (\w+)(.*?)^\}/gms;
/** The formatter indents each member by two spaces. The compiler reports unused private members, and checks those with `override`. */
const publicMember =
  /^ {2}(?:(?:static|abstract|declare|readonly|async|get|set) )*\*?(?!constructor\b)(\w+)(?:[(<:?;]| =)/gm;
/** A name after a dot, or the names of a destructuring. */
const access = /\.\w+|\{[^{}()]*\}(?: =|\) =>|:| of)/g;

/** The class members whose name no code accesses, unless the class is marked `@public`. */
export function findUnusedMembers(files: readonly SourceFile[]): readonly string[] {
  const sources = files.filter(({ path }) => /\.tsx?$/.test(path));
  const accessed = new Set(sources.flatMap(({ text }) => text.match(access)?.join().match(/\w+/g) ?? []));
  return sources.flatMap(({ path, text }) =>
    [...text.matchAll(classDeclaration)]
      .filter(([, comment]) => !comment?.includes('@public'))
      .flatMap(([, , owner, body = '']) =>
        [...body.matchAll(publicMember)].flatMap(([, name = '']) =>
          accessed.has(name) ? [] : `${path}: ${owner}.${name}`,
        ),
      ),
  );
}
