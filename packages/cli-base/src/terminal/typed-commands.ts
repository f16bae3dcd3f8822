import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { scriptsOf } from '../app/npm-scripts.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** npm adds its own folders to the PATH only for the program that it runs, so the user's shell does not have those. */
const isOnPath = ({ PATH = '' }: Environment): boolean =>
  PATH.split(delimiter).some((folder) => !/node_modules\/\.bin\/?$/.test(folder) && existsSync(join(folder, 'limpet')));

/** The npm scripts that run Limpet, if one of them has started this process. */
function ownScripts(environment: Environment): readonly string[] {
  const runsLimpet = (script = ''): boolean => /\blimpet(?:\.js)? /.test(script);
  if (!runsLimpet(environment.npm_lifecycle_script)) return [];
  const scripts = Object.entries(scriptsOf(environment.npm_package_json));
  return scripts.flatMap(([name, script]) => (runsLimpet(script) && script.split(' ').includes(name) ? name : []));
}

/** Spells the commands that a message advises in backticks so that they work in the user's shell: `npm run stop` or `npx limpet stop`. */
export function withTypedCommands(message: string, environment: Environment = process.env): string {
  return message.replace(/`(nohup )?limpet ([^`]+)`/g, (written, before = '', words: string) => {
    if (isOnPath(environment)) return written;
    return `\`${before}${ownScripts(environment).includes(words) ? 'npm run' : 'npx limpet'} ${words}\``;
  });
}
