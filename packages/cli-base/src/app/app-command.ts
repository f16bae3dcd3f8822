/**
 * Finds the Node program behind a command such as `npm start`. Limpet loads itself into the process that listens, so it does not run a
 * launcher: it reads what the launcher would run. Where that would omit something, such as a build step, it names the start with `--as-is`.
 */

import { existsSync, readSync, realpathSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, extname, join, resolve } from 'node:path';
import type { ReleaseLink } from '@limpet/config';
import { didYouMean, formatAsIsStart, LimpetError } from '@limpet/core';
import { openDescriptor } from '@limpet/system';
import { scriptEndingPattern } from '../line/arguments.ts';
import { formatCommand, parseCommand, splitCommands } from '../line/shell-line.ts';
import {
  type AppFile,
  findFile,
  findPackageFolder,
  findTsx,
  foldersFrom,
  interpreters,
  isFile,
  readManifest,
  refuse,
  resolveAppFile,
  shown,
} from './app-file.ts';
import { formatLine, takeAsIs } from './as-is.ts';
import { explainPm2File } from './pm2-file.ts';
import { findReleaseLink } from './release-link.ts';

export interface AppCommand extends AppFile {
  /** Absent unless the program was named through a link. */
  readonly release?: ReleaseLink;
  readonly args: readonly string[];
  /** The variables that the command sets. */
  readonly env: Readonly<Record<string, string>>;
  /** Null if the command does not choose a working directory. */
  readonly cwd: string | null;
  /** With `--as-is`: the line for the shell. `file` is then the folder in which it runs. */
  readonly command?: string;
  /** Without it: the line that `--as-is` would need. */
  readonly line?: string;
}

/** What the user has typed, and where. */
export interface WrittenApp {
  readonly words: Words;
  /** The words after `--`. */
  readonly rest: Words;
  readonly folder: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The options that a command depends on: `$PORT` in a script, and a loader for TypeScript. */
interface AppSettings {
  readonly port: number;
  readonly nodeArgs: Words;
  readonly asIs?: boolean;
}

type Words = readonly string[];

/** Stops scripts that call each other in a circle. */
const commandsMax = 50;
/** Enough of a file for its `#!` line, or for a package manager's shim. */
const headBytes = 32 * 1024;

const assignmentPattern = /^(\w+)=(.*)$/s;
const typescriptLoaderPattern = /\btsx\b|ts-node|swc|esbuild|tsimp|jiti|-types\b/;
/** The flags of node and tsx whose value may be the next word. */
const valuedFlagPattern =
  /^(?:-r|-C|--(?:require|import|(?:experimental-)?loader|conditions|env-file(?:-if-exists)?|title|disable-warning|dns-result-order|unhandled-rejections|inspect-port|max-http-header-size|icu-data-dir|openssl-config|watch-path|tsconfig|include|exclude|ignore|run))$/;

/** Throws LIMPET_APP_FILE with the remedy if the command cannot be run, LIMPET_APP_TYPESCRIPT or LIMPET_USAGE. */
export function resolveApp(written: WrittenApp, settings: AppSettings): AppCommand {
  const app = settings.asIs ? takeAsIs(written, written.folder) : new CommandResolver(written, settings).resolve();
  return { ...app, ...findReleaseLink(app, written) };
}

class CommandResolver {
  readonly #written: WrittenApp;
  readonly #settings: AppSettings;
  readonly #env: Record<string, string> = {};
  #cwd: string | null = null;
  #commands = 0;
  /** All that the user has asked for, as a line for the shell. */
  #whole: string;

  /** Programs that start the app as a child process, by name. Each gets its arguments. */
  readonly #launchers = new Map<string, (args: Words, name: string) => AppCommand>(
    (
      [
        ['node nodejs tsx', this.#node],
        ['npm pnpm yarn', this.#packageManager],
        ['npx pnpx exec env cross-env', this.#prefix],
        ['sh bash cross-env-shell', this.#shell],
        [
          'dotenv dotenvx env-cmd nodemon node-dev ts-node-dev tsnd nest concurrently npm-run-all run-p',
          this.#launcher,
        ],
        ['pm2 pm2-runtime forever', this.#processManager],
      ] as const
    ).flatMap(([names, read]) => names.split(' ').map((name) => [name, read.bind(this)] as const)),
  );

  constructor(written: WrittenApp, settings: AppSettings) {
    this.#written = written;
    this.#settings = settings;
    const { words, rest } = written;
    // The `--` of a loaded app only separates its arguments from Limpet's flags, but npm needs it too.
    this.#whole = words.length > 1 && words[0] !== 'npm' ? formatCommand([...words, ...rest]) : formatLine(written);
  }

  /** A file comes before a command of the same name, unless arguments follow. */
  resolve(): AppCommand {
    const { words, rest, folder } = this.#written;
    const [first, second] = words;
    if (first === undefined) return this.#command(rest);
    const path = resolve(folder, first);
    const isCommand =
      this.#launcherOf(first) !== null || assignmentPattern.test(first) || this.#findBin(first) !== null;
    if (second !== undefined && isCommand) return this.#command([...words, ...rest]);
    if (second !== undefined && (existsSync(path) || scriptEndingPattern.test(first))) {
      const problem = `"${second}" is an unexpected argument: the app's own arguments go after --`;
      throw new LimpetError('LIMPET_USAGE', { problem });
    }
    if (second !== undefined) return this.#command([...words, ...rest]);
    if (isFile(path) && isCommand && first.includes('/')) return this.#command([first, ...rest]);
    let file: string;
    try {
      file = findFile(first, folder);
    } catch (error) {
      if (typeof readManifest(path)?.scripts?.start === 'string') {
        this.#cwd = path;
        const start = formatCommand(['npm', 'start', ...(rest.length === 0 ? [] : ['--', ...rest])]);
        this.#whole = path === folder ? start : `${formatCommand(['cd', first])} && ${start}`;
        return this.#script('start', rest);
      }
      if (existsSync(path) || !(isCommand || /^\S+\s/.test(first))) throw error;
      const [word = ''] = parseCommand(first, {}).words;
      const isProgram = this.#findBin(word) !== null || (word.includes('/') && isFile(resolve(folder, word)));
      if (this.#launcherOf(word) === null && !/^\w+=|^(?:cd|export)$/.test(word) && !isProgram) throw error;
      return this.#line(first, rest);
    }
    this.#whole = formatCommand([...wordsForFile(first, file), ...rest]);
    return this.#executable(file, rest);
  }

  get #folder(): string {
    return this.#cwd ?? this.#written.folder;
  }

  get #variables(): WrittenApp['environment'] {
    return { ...this.#written.environment, PORT: String(this.#settings.port), ...this.#env };
  }

  /** A line for the shell. `args` are added to its last command, as npm does. */
  #line(line: string, args: Words): AppCommand {
    const commands = splitCommands(line);
    for (const text of commands.slice(0, -1)) this.#step(text);
    const last = commands.at(-1) ?? '';
    const { words, rest } = parseCommand(last, this.#variables);
    if (rest !== '') throw this.#needsAsIs(`only a shell can run "${last}"`);
    return this.#command([...words, ...args]);
  }

  /** A command before the last one. */
  #step(text: string): void {
    const { words, rest } = parseCommand(text, this.#variables);
    const [name = '', ...args] = words;
    if (rest === '' && name === 'cd' && args.length === 1) {
      this.#cwd = resolve(this.#folder, args[0] ?? '');
      if (!existsSync(this.#cwd)) throw this.#refuse(`there is no folder ${shown(this.#cwd)}`);
    } else if (rest === '' && name === 'export' && args.every((word) => assignmentPattern.test(word))) {
      for (const word of args) this.#assign(word);
    } else throw this.#needsAsIs(`it runs "${text}" before the app`);
  }

  #assign(word: string): void {
    const [, name = '', value = ''] = assignmentPattern.exec(word) ?? [];
    this.#env[name] = value;
  }

  #command([word, ...args]: Words): AppCommand {
    if (word === undefined) throw this.#refuse('it names no program');
    if (++this.#commands > commandsMax) throw this.#refuse('its scripts call each other in an endless loop');
    if (assignmentPattern.test(word)) {
      this.#assign(word);
      return this.#command(args);
    }
    if (basename(word, '.js') === 'limpet') throw this.#refuse('it starts Limpet itself: run it without limpet start');
    const name = this.#launcherOf(word);
    if (name !== null) return this.#launchers.get(name)?.(args, name) as AppCommand;
    const file = word.includes('/') ? findFile(word, this.#folder) : this.#findBin(word);
    if (file === null)
      throw this.#refuse(`there is no command ${word} in node_modules/.bin or PATH (is it installed?)`);
    return this.#executable(file, args);
  }

  #launcherOf(word: string): string | null {
    const name = word.replace(/^.*\.bin\/|^\/.*\/bin\//, '');
    return this.#launchers.has(name) ? name : null;
  }

  #binFolders = (): Words => foldersFrom(this.#folder).map((folder) => join(folder, 'node_modules/.bin'));
  #isLocalBin = (name: string): boolean => this.#binFolders().some((folder) => isFile(join(folder, name)));

  /** A command by its name, or by its path in a folder of commands. */
  #findBin(word: string): string | null {
    if (word.includes('/')) return /(?:^|\/)(?:\.bin|node_modules)\//.test(word) ? resolve(this.#folder, word) : null;
    const folders = [...this.#binFolders(), ...(this.#variables.PATH?.split(delimiter) ?? [])];
    return folders.map((folder) => resolve(this.#folder, folder, word)).find(isFile) ?? null;
  }

  /** A file that the user or a script runs. Only its first bytes show whether it is for Node. */
  #executable(file: string, args: Words): AppCommand {
    this.#refusePm2File(file);
    if (basename(file) === 'next' && args[0] === 'dev') throw this.#needsAsIs('next dev serves from a child process');
    if (/\.(?:json|ya?ml)$/i.test(file))
      throw this.#refuse(`${shown(file)} is not a Node program. If it has Limpet's settings, name it with --config`);
    const head = scriptEndingPattern.test(file) ? '' : readHead(file);
    const interpreter = interpreterOf(head);
    // A script may be valid for both the shell and Node. Its second line then is a comment for Node.
    const isForBoth = /^.*\n\s*(?:(['"]):\1\s*)?\/\//.test(head);
    if (!isForBoth && (/^(?:ba|da|z|k|a)?sh$/.test(interpreter ?? '') || file.endsWith('.sh')))
      return this.#shellScript(file, head, args);
    if (isBinary(head) || /^(?:python|ruby|php|perl)/.test(interpreter ?? '') || extname(file) in interpreters)
      throw this.#needsAsIs(`${shown(file)} is not a Node program`);
    return this.#finish({ ...this.#withLoader(file, []), args });
  }

  /** pnpm puts a shell script into `.bin` where npm has a link. Its last `exec` names the real file. */
  #shellScript(file: string, text: string, args: Words): AppCommand {
    const lines = text.split('\n').map((line) => line.trim());
    // Yarn's Plug'n'Play has such scripts in a temporary folder: `exec "<node>" '<file>' "$@"`.
    if (dirname(file) === this.#variables.BERRY_BIN_FOLDER)
      return this.#command(['node', ...parseCommand(lines[1] ?? '', {}).words.slice(2, 3), ...args]);
    const last = lines.findLast((line) => /^(?:exec\s+)?(?:node|npm|npx|pnpm|yarn|tsx)\s/.test(line)) ?? '';
    const variables = { basedir: dirname(file), basedir_abs: realpathSync(dirname(file)) };
    const { words, rest } = parseCommand(last.replace(/\s+"?\$[@*]"?$/, ''), variables);
    const isShim = /^basedir\w*=/m.test(text) && words[0] === 'exec' && rest === '' && !file.endsWith('.sh');
    if (isShim && /^\.?bin$|^pnpm$/.test(basename(dirname(file)))) {
      const [modules] = parseCommand(/^\s*export NODE_PATH=(.*)$/m.exec(text)?.[1] ?? '', variables).words;
      if (modules !== undefined)
        this.#env.NODE_PATH = [modules, this.#variables.NODE_PATH ?? []].flat().join(delimiter);
      return this.#command([...words.map((word) => word.replace(/\$basedir\w*/, dirname(file))), ...args]);
    }
    throw this.#needsAsIs(`${shown(file)} is a shell script`);
  }

  #node(args: Words, name: string): AppCommand {
    const isTsx = name === 'tsx';
    const isTsxWatch = isTsx && args[0] === 'watch';
    const { flags, operands } = splitFlags(args.slice(isTsxWatch ? 1 : 0), valuedFlagPattern);
    const [target, ...appArgs] = operands;
    const given = (flag: string) => flags.find(([one]) => one === flag);
    const script = given('--run')?.[1];
    if (script !== undefined) return this.#script(script, operands);
    if (target === undefined || flags.some(([flag]) => /^(?:-[ep]|--eval|--print)$/.test(flag ?? '')))
      throw this.#refuse(`${name} needs a file here`);
    if (isTsxWatch || given('--watch') || given('--watch-path'))
      throw this.#needsAsIs(`${name} in watch mode is a launcher`);
    if (target.includes('/') && this.#launcherOf(target) !== null) return this.#command(operands);
    const tsconfig = given('--tsconfig')?.[1];
    if (tsconfig !== undefined) this.#env.TSX_TSCONFIG_PATH = tsconfig;
    if (isTsx && given('--no-cache')) this.#env.TSX_DISABLE_CACHE = '1';
    const nodeArgs = flags.filter(([flag]) => flag !== '--tsconfig' && flag !== '--no-cache').flatMap(joinFlag);
    const file = findFile(target, this.#folder);
    if (!isTsx) return this.#finish({ ...this.#withLoader(file, nodeArgs, true), args: appArgs });
    const bin = this.#findBin('tsx');
    const tsx = findTsx(file) ?? (bin === null ? null : findTsx(realpathSync(bin)));
    if (tsx === null) throw this.#refuse('tsx is not installed: npm install --save-dev tsx');
    return this.#finish({ file, nodeArgs: ['--import', tsx, ...nodeArgs], args: appArgs });
  }

  /** Adds tsx for a TypeScript file, unless the user has chosen a loader. `isNodeNamed`: Node's own type stripping is such a choice. */
  #withLoader(file: string, nodeArgs: Words, isNodeNamed = false): AppFile {
    const given = [...nodeArgs, ...this.#settings.nodeArgs, this.#variables.NODE_OPTIONS].join(' ');
    const isNative = isNodeNamed && Boolean(process.features.typescript);
    if (isNative || typescriptLoaderPattern.test(given)) return { file, nodeArgs };
    return { file, nodeArgs: [...nodeArgs, ...resolveAppFile(file, this.#folder).nodeArgs] };
  }

  #packageManager(all: Words, name: string): AppCommand {
    const [verb = '', ...others] = all.filter(
      (word, at) => !(/^(?:-s|--silent)$/.test(word) && !all.slice(0, at).includes('--')),
    );
    if (verb === 'exec' || verb === 'x') return this.#prefix(others, name);
    const [script = '', ...args] = verb === 'run' || verb === 'run-script' ? others : [verb, ...others];
    const option = [script, ...args.slice(0, 1)].find((word) =>
      /^(?:workspaces?|-[wCFr]|--(?:workspace|prefix|filter|cwd|dir)\b.*)$/.test(word),
    );
    if (option !== undefined || script.startsWith('-'))
      throw this.#needsAsIs(`Limpet does not know "${option ?? script}" of ${name}`);
    if (script === '') throw this.#refuse(`${name} needs a script: limpet start ${name} start`);
    const folder = findPackageFolder(this.#folder);
    const isScript = folder !== null && typeof readManifest(folder)?.scripts?.[script] === 'string';
    if (!isScript && name !== 'npm' && this.#isLocalBin(script)) return this.#command([script, ...args]);
    return this.#script(script, args[0] === '--' ? args.slice(1) : args);
  }

  /** A script of the nearest package.json, in its folder and with the variables that npm sets. */
  #script(name: string, args: Words): AppCommand {
    const folder = findPackageFolder(this.#folder);
    if (folder === null) throw this.#refuse(`there is no package.json in ${this.#folder} or above it`);
    const manifest = readManifest(folder) ?? {};
    const scripts = Object(manifest.scripts) as Readonly<Record<string, unknown>>;
    const byDefault = name === 'start' && isFile(join(folder, 'server.js')) ? 'node server.js' : null;
    const line = scripts[name] ?? byDefault;
    if (typeof line !== 'string')
      throw this.#refuse(
        `${shown(join(folder, 'package.json'))} has no script "${name}"${didYouMean(name, Object.keys(scripts))}`,
      );
    this.#cwd = folder;
    if (typeof scripts[`pre${name}`] === 'string') this.#step(formatCommand(['npm', 'run', `pre${name}`]));
    const config = Object.entries(Object(manifest.config)).map(([key, value]) => [`npm_package_config_${key}`, value]);
    const variables = {
      ...Object.fromEntries(config),
      npm_lifecycle_event: name,
      npm_package_json: join(folder, 'package.json'),
      npm_package_name: manifest.name,
      npm_package_version: manifest.version,
      PATH: [...this.#binFolders(), this.#variables.PATH ?? []].flat().join(delimiter),
    };
    for (const [key, value] of Object.entries(variables))
      if (value !== undefined && typeof value !== 'object') this.#env[key] = String(value);
    return this.#line(line, args);
  }

  /** A program that only runs the rest of its arguments. */
  #prefix(args: Words, name: string): AppCommand {
    const { flags, operands } = splitFlags(args, /^$/);
    const unknown = flags.find(([flag]) => !/^(?:-y|--yes|--no|--no-install)$/.test(flag ?? ''));
    if (unknown !== undefined) throw this.#needsAsIs(`Limpet does not know "${unknown[0]}" of ${name}`);
    return this.#command(operands);
  }

  #shell(args: Words, name: string): AppCommand {
    if (name === 'cross-env-shell') return this.#line(args.join(' '), []);
    const { flags, operands } = splitFlags(args, /^-\w*c$/);
    const line = flags.find(([flag]) => flag?.endsWith('c'))?.[1];
    if (line !== undefined) return this.#line(line, []);
    if (operands[0] === undefined) throw this.#refuse(`${name} needs a file here`);
    const file = findFile(operands[0], this.#folder);
    return this.#shellScript(file, readHead(file), operands.slice(1));
  }

  #launcher(_: Words, name: string): AppCommand {
    throw this.#needsAsIs(`${name} is a launcher`);
  }

  #refusePm2File(file: string): void {
    const advice = explainPm2File(file, this.#written.folder);
    if (advice !== null) throw this.#refuse(advice);
  }

  /** Limpet takes their place. Most of them would put the app into the background. */
  #processManager(args: Words, name: string): AppCommand {
    for (const word of args) this.#refusePm2File(resolve(this.#folder, word));
    const file = args.find((word) => scriptEndingPattern.test(word) && !word.includes('.config.'));
    throw this.#refuse(
      `${name} is a process manager, as Limpet is: limpet start ${file === undefined ? '<file>' : formatCommand([file])} (docs/migration.md has the options)`,
    );
  }

  #finish(app: AppFile & Pick<AppCommand, 'args'>): AppCommand {
    return { ...app, env: this.#env, cwd: this.#cwd, line: this.#whole };
  }

  #needsAsIs(why: string): LimpetError {
    return this.#refuse(
      `${why}, so Limpet cannot load the app. Name the server's own Node file, or run all of it as it is: ${formatAsIsStart(this.#whole)}`,
    );
  }

  #refuse(why: string): LimpetError {
    const { words, rest } = this.#written;
    return refuse((words.length === 0 ? rest : words).join(' '), why);
  }
}

/** The words with which a shell runs the file that the user has named as `written`. */
function wordsForFile(written: string, file: string): Words {
  if (scriptEndingPattern.test(file)) return [/\.[cm]?js$/.test(file) ? 'node' : 'tsx', written];
  const head = readHead(file);
  const interpreter = interpreterOf(head);
  const isExecutable = (statSync(file).mode & 0o111) !== 0 && (interpreter !== null || head.startsWith('\x7fELF'));
  const before = interpreter === null ? interpreters[extname(file)] : [interpreter];
  if (isExecutable || (before === undefined && isBinary(head)))
    return [written.includes('/') ? written : `./${written}`];
  return [...(before ?? ['node']), written];
}

const isBinary = (head: string): boolean => head.slice(0, 64).includes('\0');

const interpreterOf = (head: string): string | null =>
  /^#!\s*(?:\S*\/env\s+(?:-\S+\s+)*)?(?:\S*\/)?(\S+)/.exec(head)?.[1] ?? null;

/** The flags before the first other word, each with its value if it has one, and the words from there on. */
function splitFlags(args: Words, valued: RegExp): { readonly flags: readonly Words[]; readonly operands: Words } {
  const flags: Words[] = [];
  let at = 0;
  for (let word = args[at]; word?.startsWith('-'); word = args[at]) {
    at += 1;
    if (word === '--') break;
    const [, flag = word, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? [];
    if (value !== undefined) flags.push([flag, value]);
    else flags.push(valued.test(flag) ? [flag, args[at++] ?? ''] : [flag]);
  }
  return { flags, operands: args.slice(at) };
}

/** V8's flags take their value only after `=`, and short flags only as the next word. */
const joinFlag = (flag: Words): Words => (flag[0]?.startsWith('--') ? [flag.join('=')] : flag);

/** Empty if the file cannot be read: Node then reports why. */
function readHead(file: string): string {
  const bytes = Buffer.alloc(headBytes);
  try {
    using opened = openDescriptor(file, 'r');
    const length = readSync(opened.fd, bytes);
    return new TextDecoder().decode(bytes.subarray(0, length)).replaceAll('\r\n', '\n');
  } catch {
    return '';
  }
}
