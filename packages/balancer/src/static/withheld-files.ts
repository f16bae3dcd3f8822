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
  [endingIn('env(?:\\.local)?|p8|p12|pfx|jks|keystore|ppk|kdbx'), 'its name suggests a key file'],
  [endingIn('(?:bak|backup|old|orig|save|copy|tmp|sw[op])[\\d_-]*', '\\.(?:[a-z]+[_-])?'), isBackup],
  [endingIn(archives, '[/._-]backup[\\d_-]*\\.'), isBackup],
  [/(?:~|\/#[^/]*#)$/, isBackup],
  [endingIn('\\.log|/nohup\\.out', ''), 'its name suggests a log file'],
  [/\/ecosystem\.config[. ][^/]*$/i, 'it belongs to the configuration'],
  [
    // Some builds put public files into a node_modules further down.
    /^\/node_modules\/|\/(?:(?:package(?:-lock)?|npm-shrinkwrap)\.json|pnpm-(?:lock|workspace)\.yaml|yarn\.lock|bun\.lockb?)$/i,
    'it is a package file',
  ],
];

/** lowdb and json-server keep their data in such a file, and Rails and db-migrate their passwords. */
const databaseName = endingIn('json|ya?ml', '[/._-](?:db|database)\\.');
/** A translation, or the data of an article whose title ends with that word. */
const textAboutDatabases =
  /\/(?:locales?|i18n|l10n|langs?|translations?)\/[a-z]{2}(?:[_-]\w+)?\/database\.(?:json|ya?ml)$|\/(?:posts|articles|_next\/data\/.*)\/[^/]*-database\.json$/i;

/** `path` is the part below the folder, and begins with a slash. */
export function explainPrivateName(path: string): string | null {
  if (databaseName.test(path) && !textAboutDatabases.test(path)) return 'its name suggests a database';
  return privateNames.find(([pattern]) => pattern.test(path))?.[1] ?? null;
}

/** `--publish` never applies to these. */
export function explainOwnName(path: string): string | null {
  if (/\/\.limpet\//i.test(path)) return 'it belongs to the run directory';
  return /\/(?:limpet\.config[. ][^/]*|_headers(?:\.txt)?)$/i.test(path) ? 'it belongs to the configuration' : null;
}

const keyName = endingIn('key|pem');

/** Such a file is withheld unless `hasOnlyPublicKeys` holds. */
export const isKeyName = (path: string): boolean => keyName.test(path);

const publicBlock = /^-----BEGIN ((?:RSA )?PUBLIC KEY|PGP PUBLIC KEY BLOCK|CERTIFICATE(?: REQUEST)?|X509 CRL)-----$/;
const inBlock = /^(?:[A-Za-z\d+/=]+$|(?:Version|Comment): )/;
const sshPublicKey = /^(?:ssh-(?:rsa|ed25519)|ecdsa-sha2-nistp\d+) AAAA[A-Za-z\d+/=]+(?: \S+)?$/;

/** Any other text may be a secret: Rails's `master.key` has no header, and `openssl rsa -text` prints a private key as numbers. */
export function hasOnlyPublicKeys(text: string): boolean {
  const lines = text
    .replace(/^\xef\xbb\xbf/, '')
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .filter((line) => line !== '');
  let label: string | undefined;
  for (const line of lines)
    if (label === undefined) {
      label = publicBlock.exec(line)?.[1];
      if (label === undefined && !sshPublicKey.test(line)) return false;
    } else if (line === `-----END ${label}-----`) label = undefined;
    else if (!inBlock.test(line)) return false;
  return lines.length > 0;
}

/** SQLite's main file, its write-ahead log and its journal. */
const sqliteStart = /^(?:SQLite format 3\0|7\x7f\cF[\x82\x83]|\xd9\xd5\cE\xf9 \xa1c\xd7)/;
/** The line break may be escaped, as in the JSON of a service account. */
const keyHeader = /-----BEGIN [A-Z\d ]*PRIVATE KEY(?: BLOCK)?-----(?:[\r\n]|\\[rn])/.source;
/** Neither a URL nor a checksum. */
const keyLine = /(?<=[\s"'>;#-]|\\[rn])(?=.{0,39}[A-Z])(?:[A-Za-z\d+]|\\?\/|\\u002[BFbf]){40}/.source;
/** A header counts if it begins the file or a value, or if a line of Base64 follows. Elsewhere a text only mentions it. */
const privateKey = new RegExp(`(?:^|["'=])${keyHeader}|${keyHeader}[^]{0,500}?${keyLine}|^PuTTY-User-Key-File-`);

/** `start` has the first bytes of the file, one in each character. */
export function explainPrivateContent(start: string, type: string): string | null {
  if (sqliteStart.test(start)) return 'it is an SQLite database';
  // A manual may show a key, and a script may parse one.
  return !/^text\/(?:html|javascript)/.test(type) && privateKey.test(start) ? 'it contains a private key' : null;
}
