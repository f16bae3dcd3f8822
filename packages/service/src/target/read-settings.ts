import { statSync } from 'node:fs';
import { extname } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type ConfigLoader, findUntrusted, loadInProcess, readText } from '@limpet/config';
import { may } from '../files/access.ts';
import { statOf } from '../machine/changes.ts';
import { type Account, accountOf, asUser, isRoot, tryProgramAs } from '../machine/machine.ts';

/* How the install gets the content of the app's configuration file. Root only parses and validates it. */

const nobodyUid = 65_534;
/** A module may never end. */
const moduleTimeoutMs = 60_000;

const printExport = `const { default: values = null } = await import(process.argv[1]);
process.stdout.write('\\n' + JSON.stringify(values), () => process.exit());`;

/** With whose rights the file is read. The loader of `this process` refuses a file that it does not trust. */
type Reader = Account | 'this process';

/**
 * The user who can change a file that root does not trust. `untrustedUid` owns the part of the path that root objects to. If root owns both
 * that part and the file, their mode lets others write, and the user `nobody` stands for all of those.
 */
function findWriter(path: string, untrustedUid: number): Account {
  const fileUid = statOf(path)?.uid ?? 0;
  if (fileUid !== 0) return accountOf(fileUid);
  return accountOf(untrustedUid === 0 ? nobodyUid : untrustedUid);
}

/** Root must not run or follow what another user can change, so it leaves the reading to somebody with fewer rights wherever it can. */
function chooseReader(path: string, account: Account | null): Reader {
  if (!isRoot()) return 'this process';
  if (account !== null && account.uid !== 0 && may(account, '-r', path)) return account;
  // The service has no user of its own yet, or the file is closed to that user.
  const untrusted = findUntrusted(path);
  if (untrusted === null) return 'this process';
  // Whoever can change the file gains nothing when it is read with their own rights.
  const writer = findWriter(path, untrusted.uid);
  return may(writer, '-r', path) ? writer : 'this process';
}

/** `account` is the service's user, if that exists. `node` is a Node that this user can run. */
export function loadAsUser(account: Account | null, node: string, folder: string): ConfigLoader {
  const own = loadInProcess();
  return {
    async readText(path) {
      const reader = chooseReader(path, account);
      if (reader === 'this process') return await own.readText(path);
      return asUser(reader, () => {
        if (!statSync(path).isFile()) throw new Error('it is not a file');
        return readText(path);
      });
    },
    async importModule(path) {
      const reader = chooseReader(path, account);
      if (reader === 'this process') return await own.importModule(path);
      const words = [node, '--input-type=module', '-e', printExport, pathToFileURL(path).href];
      const { isOk, output } = tryProgramAs(reader, words, { cwd: folder, timeout: moduleTimeoutMs });
      if (!isOk) throw new Error(`as the user ${reader.name}: ${/^\w*Error\b.*/m.exec(output)?.[0] ?? output}`);
      // The module may print lines of its own.
      return JSON.parse(output.slice(output.lastIndexOf('\n') + 1));
    },
  };
}

/** Whether the app may have chosen what the file says. A module runs as the app's user, so the app can influence its result. */
export const isOpenToApp = (path: string, account: Account | null): boolean =>
  account !== null &&
  account.uid !== 0 &&
  (findUntrusted(path) !== null || (extname(path) === '.mjs' && may(account, '-r', path)));
