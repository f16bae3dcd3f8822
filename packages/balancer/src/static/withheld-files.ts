// The rules for what `--static` never serves. Each returns the reason for the log, or null if the file may be served.

const archives = 'tar|tgz|gz|bz2|xz|zst|br|zip|7z|rar';

/** The endings count also if the file is compressed, or a numbered or dated copy. `before` is the pattern for what precedes them. */
const endingIn = (endings: string, before = '\\.'): RegExp =>
  new RegExp(`${before}(?:${endings})(?:-wal|-shm|-journal)?(?:\\.(?:${archives}|[\\d_-]+))*$`, 'i');

const isBackup = 'its name suggests a backup copy';

const privateNames: readonly (readonly [RegExp, string])[] = [
  [/\/\.(?!well-known\/)/, 'a name in its path begins with a dot'],
  [endingIn('php\\d?|phtml|phar|pyc?|rb'), 'its name suggests a server-side script'],
  [endingIn('sql|dump|db3?|sqlite3?|[lmr]db|nedb|duckdb|realm|aof'), 'its name suggests a database'],
  [endingIn('json|ya?ml', '[/._-](?:db|database)\\.'), 'its name suggests a database'],
  [endingIn('env(?:\\.local)?|key|pem|p8|p12|pfx|jks|keystore|ppk|kdbx'), 'its name suggests a key file'],
  [endingIn('(?:bak|backup|old|orig|save|copy|tmp|sw[op])[\\d_-]*', '\\.(?:[a-z]+[_-])?'), isBackup],
  [endingIn(archives, '[/._-]backup[\\d_-]*\\.'), isBackup],
  [/(?:~|\/#[^/]*#)$/, isBackup],
  [endingIn('\\.log|/nohup\\.out', ''), 'its name suggests a log file'],
  [/\/(?:limpet|ecosystem)\.config[. ][^/]*$/i, 'it belongs to the configuration'],
  [
    // Some builds put public files into a node_modules further down.
    /^\/node_modules\/|\/(?:(?:package(?:-lock)?|npm-shrinkwrap)\.json|pnpm-(?:lock|workspace)\.yaml|yarn\.lock|bun\.lockb?)$/i,
    'it is a package file',
  ],
];

/** `path` is the part below the folder, and begins with a slash. */
export const explainPrivateName = (path: string): string | null =>
  privateNames.find(([pattern]) => pattern.test(path))?.[1] ?? null;

/** SQLite's main file, its write-ahead log and its journal. */
const sqliteStart = /^(?:SQLite format 3\0|7\x7f\cF[\x82\x83]|\xd9\xd5\cE\xf9 \xa1c\xd7)/;
/** The line break may be escaped, as in the JSON of a service account. */
const privateKey = /-----BEGIN [A-Z\d ]*PRIVATE KEY(?: BLOCK)?-----(?:[\r\n]|\\[rn])|^PuTTY-User-Key-File-/;

/** `start` has the first bytes of the file, one in each character. */
export function explainPrivateContent(start: string, type: string): string | null {
  if (sqliteStart.test(start)) return 'it is an SQLite database';
  // A manual may show a key, and a script may parse one.
  return !/^text\/(?:html|javascript)/.test(type) && privateKey.test(start) ? 'it contains a private key' : null;
}
