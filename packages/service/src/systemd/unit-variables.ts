/** The variables with which systemd starts a service, also those of `systemctl edit`. systemd.exec(5) has the rules. */

import { readFileSync, statSync } from 'node:fs';
import { findUntrusted } from '@limpet/config';
import { attempt, messageOf } from '@limpet/core';
import { type Account, runProgram, serviceError, variablesOf } from '../machine/machine.ts';
import type { Service } from '../records/installed-services.ts';

/** In this variable, root passes on the texts of `readRootsFiles`. */
export const rootsFilesVariable = 'LIMPET_ENVIRONMENT_FILES';

type FileTexts = Readonly<Record<string, string>>;

/** `systemctl show` quotes its values for people, and busctl gives JSON. */
function askSystemd<Value>(path: string, kind: 'Manager' | 'Service', property: string): Value {
  const bus = 'org.freedesktop.systemd1';
  const words = ['get-property', bus, `/org/freedesktop/systemd1${path}`, `${bus}.${kind}`, property];
  return JSON.parse(runProgram(['busctl', '--json=short', ...words])).data;
}

function askUnit<Item = string>({ name }: Service, property: string): readonly Item[] {
  const label = `${name}.service`.replace(/[^a-z0-9]/g, (sign) => `_${sign.charCodeAt(0).toString(16)}`);
  return askSystemd(`/unit/${label}`, 'Service', property);
}

/** The shell expands wildcards as systemd does. */
const listFiles = (service: Service): readonly string[] =>
  askUnit<[string, boolean]>(service, 'EnvironmentFiles').flatMap(([pattern, isOptional]) =>
    runProgram(['sh', '-c', 'IFS=; printf "%s\\n" $1', '-', pattern])
      .split('\n')
      .filter((path) => !(isOptional && isMissing(path))),
  );

/** A file in a folder that is closed to this user may well exist. */
const isMissing = (path: string): boolean => attempt(() => !statSync(path, { throwIfNoEntry: false }), false);

/** For root: the service's environment files that no other user can change. systemd reads them as root, so they may be closed to the app. */
export const readRootsFiles = (service: Service): FileTexts =>
  Object.fromEntries(
    attempt(() => listFiles(service), [])
      .filter((path) => findUntrusted(path) === null)
      .flatMap((path) => attempt(() => [[path, readFileSync(path, 'utf8')]], [])),
  );

const quoted = String.raw`'([^']*)'[ \t]*|"((?:\\.|[^"\\])*)"[ \t]*`;
const linePattern = new RegExp(
  String.raw`[#;][^\n]*|(?<name>[^\s=][^\n=]*?)[ \t]*=[ \t]*(?<quotes>(?:${quoted})*)(?<rest>(?:\\.|[^\n\\])*)`,
  'gs',
);

/** Unlike in a file of dotenv, a `#` after a value belongs to it, and a backslash escapes. */
export function parseEnvironmentFile(text: string): Readonly<Record<string, string>> {
  const unescaped = (part: string, pattern: RegExp): string =>
    part.replace(pattern, (_, sign = '') => (sign === '\n' ? '' : sign));
  const entries = [...text.replaceAll('\r\n', '\n').matchAll(linePattern)].map(({ groups }) => {
    const { name = '', quotes = '', rest = '' } = groups ?? {};
    const start = quotes.replace(
      new RegExp(quoted, 'gs'),
      (_, single, double) => single ?? unescaped(double, /\\(["\\`$\n])/g),
    );
    return [name, start + unescaped(rest, /\\(.)|[ \t]+$/gs)] as const;
  });
  return Object.fromEntries(entries.filter(([name]) => /^[A-Za-z_]\w*$/.test(name)));
}

/** Throws LIMPET_SERVICE if it cannot read an environment file, since a command without its variables might use another database. */
export function readUnitVariables(service: Service, account: Account, texts: FileTexts): Record<string, string> {
  const read = (path: string): string => {
    try {
      return texts[path] ?? readFileSync(path, 'utf8');
    } catch (error) {
      throw serviceError(
        `${service.name} is not running, and the user ${account.name} cannot read its EnvironmentFile (${messageOf(error)}): start the service, or let that user read the file`,
      );
    }
  };
  const assigned = (list: readonly string[]): Record<string, string> =>
    Object.fromEntries(list.map((one) => one.split(/=(.*)/s, 2)));
  const all: Record<string, string> = Object.assign(
    assigned(askSystemd('', 'Manager', 'Environment')),
    variablesOf(account),
    {
      STATE_DIRECTORY: askUnit(service, 'StateDirectory')
        .map((one) => `/var/lib/${one}`)
        .join(':'),
    },
    assigned(askUnit(service, 'Environment')),
    ...listFiles(service).map((path) => parseEnvironmentFile(read(path))),
  );
  const unset = askUnit(service, 'UnsetEnvironment');
  return Object.fromEntries(
    Object.entries(all).filter(([name, value]) => !unset.includes(name) && !unset.includes(`${name}=${value}`)),
  );
}
