/**
 * Translates a process file of pm2. The file is searched and never run, because root may be the one who asks. A value that is not written
 * out becomes a gap, such as `<args>`.
 */

import { readFileSync } from 'node:fs';
import { basename, dirname, extname, relative, resolve } from 'node:path';
import { attempt } from '@limpet/core';
import { formatCommand } from '../line/shell-line.ts';
import { interpreters, isFile, readManifest } from './app-file.ts';

/** The endings by which pm2 tells its own files from apps, and the usual names. */
const namePattern = /\.(?:json5?|ya?ml|config\.[cm]?js)$|^(?:ecosystem|pm2)\b.*\.[cm]?js$/i;
const gapPattern = /^<\w+>$/;
const quoted = String.raw`"([^"\\\n]*)"|'([^'\\\n]*)'|\x60([^\x60\\$\n]*)\x60`;
/** YAML's spellings of null. A value may also stand on the next line, indented and without a key. */
const emptyYamlPattern = /^(?:~|null)[ \t]*(?:#.*)?(?:\r?\n|$)|^(?:#.*)?\s*(?:$|\n *\w+ *:(?:\s|$))/i;
/** As in `next start -p 5000`. */
const portFlagPattern = /(?<=(?:^|\s)(?:-p\s*|--port[\s=]+))\d{2,5}(?=\s|$)/;
/** pm2 ends its apps with SIGINT. */
const killSignal = ['--kill-signal', 'SIGINT'];

const formatWords = (words: readonly string[]): string =>
  words.map((word) => (gapPattern.test(word) ? word : formatCommand([word]))).join(' ');

const flagsOf = (values: Readonly<Record<string, string | undefined>>): string[] =>
  Object.entries(values).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]));

/** The part of the file that describes one app. */
class Pm2App {
  readonly #text: string;
  readonly #isYaml: boolean;
  readonly #file: string;
  /** The folder of the command. */
  readonly #folder: string;

  constructor(text: string, file: string, folder: string) {
    this.#text = text;
    this.#isYaml = /\.ya?ml$/i.test(file);
    this.#file = file;
    this.#folder = folder;
  }

  /** What follows the key and its colon. Empty for `{ script }`. */
  #after(key: string): string | undefined {
    const pattern = String.raw`(?:^|[{,])[\s"']*${key}["']?[ \t]*(?::[ \t]*(.*)|(?=[,}]|$))`;
    const match = new RegExp(pattern, 'ms').exec(this.#text);
    return match === null ? undefined : (match[1] ?? '');
  }

  #readScalar(text: string): string | undefined {
    const end = this.#isYaml ? '(?: +#.*| *)$' : String.raw`[ \t]*(?:[,}]|//|$)`;
    const bare = this.#isYaml ? String.raw`([^\s"'[{&*|>#].*?)` : String.raw`(-?\d+|true|false)`;
    const [line = ''] = (this.#isYaml ? text : text.trimStart()).split(/\r?\n/);
    return new RegExp(`^(?:${quoted}|${bare})${end}`).exec(line)?.slice(1).join('');
  }

  #readList(text: string): readonly string[] | undefined {
    const inline = /^\[([^\]]*)\][ \t]*(?:[,}#\r\n]|\/\/|$)/.exec(text)?.[1]?.match(/(?:"[^"]*"|'[^']*'|[^,])+/g);
    const items =
      inline ?? /^(?:\r?\n +- .*)+/.exec(text)?.[0].split(/\r?\n +- /) ?? (text.startsWith('[]') ? [] : null);
    const words = items?.filter((item) => item.trim() !== '').map((item) => this.#readScalar(item.trim()));
    return words?.every((word) => word !== undefined) ? words : undefined;
  }

  /** Undefined without the key. A list becomes the words of a shell. */
  read(key: string): string | undefined {
    const text = this.#after(key);
    if (text === undefined) return undefined;
    const list = this.#readList(text);
    if (list !== undefined) return formatCommand(list) || undefined;
    if (this.#isYaml ? emptyYamlPattern.test(text) : /^(?:null|undefined)\b\s*[,}]/.test(text)) return undefined;
    if (key === 'cwd' && /^__dirname\s*[,}]/.test(text))
      return relative(this.#folder, dirname(this.#file)) || undefined;
    return this.#readScalar(text) ?? `<${key}>`;
  }

  /** YAML has several spellings for a switch. Undefined if the file computes the value. */
  #isOn(key: string, byDefault: boolean): boolean | undefined {
    const value = this.read(key);
    if (gapPattern.test(value ?? '')) return undefined;
    return value === undefined ? byDefault : !/^(?:false|no|off|0)$/i.test(value);
  }

  /** The texts of `env`, `env_production` and so on, by these names. */
  get #variableBlocks(): ReadonlyMap<string, string> {
    const blocks = this.#isYaml
      ? this.#text.matchAll(/^( *)(env\w*):(.*(?:(?:\r?\n[ \t]*)*\r?\n\1 +\S.*)*)/gm)
      : this.#text.matchAll(/(\b)(env(?:_\w+)?)["']?\s*:\s*(\{(?:\$\{[^}]*\}|[^}])*|[^,}\n]+)/g);
    return new Map(blocks.map(([, , name = '', block = '']) => [name, block]));
  }

  /** On a server, `env_production` overrides `env`. */
  #readVariable(name: string): string | undefined {
    const inBlock = (block: string): string | undefined =>
      new Pm2App(this.#variableBlocks.get(block) ?? '', this.#file, this.#folder).read(name);
    return inBlock('env_production') ?? inBlock('env') ?? this.read(name);
  }

  /** A flag of the command or of its npm script overrides `PORT`. */
  get port(): string | undefined {
    const [, script] = /^(?:npm|pnpm|yarn) (?:run )?(\S+)/.exec(this.#command) ?? [];
    const line = script === undefined ? '' : readManifest(this.#pathOf('.'))?.scripts?.[script];
    return portFlagPattern.exec(`${this.#command} ${line}`)?.[0] ?? this.#readVariable('PORT') ?? this.read('port');
  }

  /** The entries of `env`, `env_production` and so on, each as it is written. */
  get variables(): readonly string[] {
    const entries = [...this.#variableBlocks.values()].flatMap(
      (block) => block.match(/(?:"[^"]*"|'[^']*'|`[^`]*`|[^,{}\n])+/g) ?? [],
    );
    return entries.map((entry) => entry.trim()).filter((entry) => !/^(?:$|\/\/|["']?PORT\b)/.test(entry));
  }

  /** With `autorestart`, `cron_restart` only restarts an app that runs all the time. A sixth field, for the seconds, comes first. */
  get schedule(): string | undefined {
    if (this.#isOn('autorestart', true) !== false) return undefined;
    return (this.read('cron_restart') ?? this.read('cron'))?.replace(/^\d+\s+(?=(?:\S+\s+){4}\S+$)/, '');
  }

  get #script(): string {
    const script = this.read('script');
    return script === undefined || gapPattern.test(script) ? '<file>' : script;
  }

  /** Undefined if the script is a program, or a whole command with blanks. */
  get #interpreter(): string | undefined {
    const [named, ending] = [this.read('interpreter') ?? this.read('exec_interpreter'), extname(this.#script)];
    if (named === 'none' || /\s/.test(this.#script)) return undefined;
    if (named !== undefined) return named.replace(/^node@.*/, 'node');
    if (this.#hasNodeEnding || this.#script === '<file>') return 'node';
    if (ending === '.sh') return 'bash';
    // pm2 gives any other text file to Node.
    return (
      interpreters[ending]?.join(' ') ?? (/^(?!#!)[^\0]+$/.test(this.#readFile(this.#script)) ? 'node' : undefined)
    );
  }

  get #hasNodeEnding(): boolean {
    return /\.[cm]?[jt]sx?$/.test(this.#script);
  }

  #readFile(name: string): string {
    const path = this.#pathOf(name);
    return isFile(path) ? attempt(() => readFileSync(path, 'latin1'), '') : '';
  }

  /** Whether it is no Node app, which Limpet could load. */
  get isAsIs(): boolean {
    if (this.isFileServer) return false;
    const interpreter = this.#interpreter;
    // An interpreter that the file computes says nothing, so the script decides.
    const isUnknown = gapPattern.test(interpreter ?? '');
    if (isUnknown && this.#hasNodeEnding) return false;
    const [program = ''] = (isUnknown ? this.#script : (interpreter ?? this.#script)).split(/\s/);
    if (/^(?:node|nodejs|tsx|ts-node|npm|npx|pnpm|yarn)$/.test(basename(program)) || program.includes('node_modules/'))
      return false;
    if (isFile(this.#pathOf(`node_modules/.bin/${program}`))) return false;
    return !/^#!.*\bnode\b/.test(this.#readFile(program));
  }

  #pathOf(name: string): string {
    return resolve(this.#folder, this.read('cwd') ?? '.', name);
  }

  get #nodeArgs(): string | undefined {
    return this.read('node_args') ?? this.read('interpreter_args');
  }

  /** The line for a shell in the app's folder. */
  get #command(): string {
    const [interpreter, script] = [this.#interpreter, this.#script];
    // pm2 looks in the app's folder first, and a shell only in PATH.
    const path = !interpreter && !script.includes('/') && isFile(this.#pathOf(script)) ? `./${script}` : script;
    const program = /\s/.test(script) ? [script] : [interpreter, interpreter && this.#nodeArgs, formatWords([path])];
    return [...program, this.read('args')].filter(Boolean).join(' ');
  }

  /** The flag that runs it beside `site`. `shared`: the variables that all apps have. No value is printed, because it may be a secret. */
  translateJob(site: Pm2App, shared: readonly string[]): readonly string[] {
    const [from = '.', to = '.'] = [site.read('cwd'), this.read('cwd')];
    const isUnknown = site !== this && [from, to].some((one) => gapPattern.test(one));
    const folder = isUnknown ? '<cwd>' : relative(resolve(this.#folder, from), resolve(this.#folder, to));
    const own = this.variables
      .filter((entry) => !shared.includes(entry))
      .map((entry) => /^["']?(\w+)["']?\s*:/.exec(entry)?.[1]?.concat('=<value>') ?? '<variables>');
    const words = [this.schedule, folder && `${formatWords(['cd', folder])} &&`, ...new Set(own), this.#command];
    return ['--job', words.filter(Boolean).join(' ')];
  }

  /** What a job does differently. */
  get jobNotes(): readonly string[] {
    const name = this.read('name') ?? this.#script;
    const many = `${name} has instances, but a job is one process. To run more, repeat its line with a different name each time: 'a: …', 'b: …'.`;
    const once = `${name} has autorestart: false, but a job without a schedule is always started again. To run it once, use limpet run.`;
    const computed = `The file computes autorestart for ${name}. If it is false, begin that job with the schedule of cron_restart.`;
    const restarts = this.#isOn('autorestart', true);
    return [
      ...((this.read('instances') ?? '1') === '1' ? [] : [many]),
      ...(restarts === false && this.schedule === undefined ? [once] : []),
      ...(restarts === undefined ? [computed] : []),
    ];
  }

  /** For this name, pm2 runs its own server for static files (`lib/API/Serve.js`), even if the package `serve` is installed. */
  get isFileServer(): boolean {
    return this.read('script') === 'serve';
  }

  /** That server takes its variables first, and then its arguments. It ignores `PORT`. */
  get #fileServerFlags(): readonly string[] {
    const args = this.read('args') ?? '';
    // Anything but plain words was written for another server, or needs a shell to read it.
    const [path, port, host] = /^-|\s-|['"<]/.test(args) ? ['<folder>', '<port>'] : (args.match(/\S+/g) ?? []);
    const values = {
      '--static': this.#readVariable('PM2_SERVE_PATH') || path || '.',
      '--port': this.#readVariable('PM2_SERVE_PORT') || port,
      '--host': this.#readVariable('PM2_SERVE_HOST') || host,
    };
    const spa = this.#readVariable('PM2_SERVE_SPA') ?? '';
    return [...flagsOf(values), ...(spa === 'true' ? ['--spa'] : gapPattern.test(spa) ? [spa] : [])];
  }

  /** The settings of that server which the command lacks. */
  get fileServerNotes(): readonly string[] {
    const isSet = (name: string, byDefault: RegExp): boolean => !byDefault.test(this.#readVariable(name) ?? '');
    const notes = [
      isSet('PM2_SERVE_BASIC_AUTH', /^(?:false)?$/) &&
        'The file sets PM2_SERVE_BASIC_AUTH, but this command asks for no password. Anyone who reaches its port can read the files.',
      isSet('PM2_SERVE_HOMEPAGE', /^(?:\/?index\.html)?$/) &&
        "The file sets PM2_SERVE_HOMEPAGE, but Limpet's home page is always index.html. Rename that page.",
      isSet('PM2_SERVE_FTP', /^(?:false)?$/) && 'The file sets PM2_SERVE_FTP, but Limpet does not list directories.',
    ];
    return this.isFileServer ? notes.filter((note) => note !== false) : [];
  }

  /** The command that runs it as the site. */
  translate(jobFlags: readonly string[] = []): string {
    const cwd = this.read('cwd');
    const start = `${cwd === undefined ? '' : `${formatWords(['cd', cwd])} && `}limpet start`;
    const forJobs = jobFlags.length > 0 ? [...jobFlags, ...killSignal] : [];
    if (this.isFileServer) return `${start} ${formatWords([...this.#fileServerFlags, ...forJobs])}`;
    const { isAsIs } = this;
    const [script, args, instances = '1'] = [this.#script, this.read('args'), this.read('instances')];
    const readTime = (key: string) => this.read(key)?.replace(/^\d+$/, '$&ms');
    const values = {
      '--nodes': /^(?:max|0|-\d+)$/.test(instances) ? 'auto' : instances,
      '--port': this.port,
      '--max-memory': this.read('max_memory_restart'),
      '--ready-timeout': readTime('listen_timeout'),
      '--kill-timeout': readTime('kill_timeout'),
      '--node-args': isAsIs ? undefined : this.#nodeArgs,
    };
    const words = flagsOf(values);
    for (const [key, flag] of isAsIs ? [] : Object.entries({ wait_ready: '--wait-ready', watch: '--watch' })) {
      const isOn = this.#isOn(key, false);
      if (isOn !== false) words.push(isOn ? flag : `<${key}>`);
    }
    // With a program such as npm as the script, the arguments are part of the command.
    const isCommand = isAsIs || /\s/.test(script) || (/^[\w-]+$/.test(script) && !isFile(this.#pathOf(script)));
    // Limpet takes over the site's port, so a command that runs as it is needs another.
    const app = isAsIs
      ? ['--as-is', this.#command.replace(portFlagPattern, '$$PORT')]
      : [isCommand ? this.#command : script];
    const rest = args === undefined || isCommand ? '' : ` -- ${args}`;
    return `${start} ${formatWords([...app, ...words, ...forJobs])}${rest}`;
  }
}

/** What to run in `folder` instead of this file; null if it is no file of pm2. */
export function explainPm2File(file: string, folder: string): string | null {
  if (!namePattern.test(basename(file))) return null;
  const text = attempt(() => new TextDecoder().decode(readFileSync(file)), '').replace(/^\s*(?:\/\/|#).*/gm, '');
  const appOf = (part: string): Pm2App => new Pm2App(part, file, folder);
  const apps = text
    .replace(/^( *)- (?=\w+\s*:(?:\s|$))/gm, '\0$1  ')
    // The section `deploy` has an `env` too, which is no app's.
    .split(/(?<=\})\s*,\s*(?=\{)|\0|\bdeploy["']?\s*:\s*(?=\{|$)/m)
    .map(appOf)
    .filter((app) => app.read('script') !== undefined);
  if (/\.listen\(/.test(text) || (apps.length === 0 && !/^ecosystem\./i.test(basename(file)))) return null;
  const isOnlySite = apps.length === 1 && /\bPORT\b/.test(text);
  const scheduled = isOnlySite ? [] : apps.filter((app) => app.schedule !== undefined);
  const lasting = apps.filter((app) => !scheduled.includes(app));
  const first = lasting[0] ?? appOf(apps.length === 0 ? text : '');
  const hasSeveral = lasting.length > 1;
  const shared = first.variables.filter((entry) => apps.every(({ variables }) => variables.includes(entry)));
  const flagOf = (app: Pm2App): readonly string[] => app.translateJob(first, shared);
  const programs = apps.filter(({ isFileServer }) => !isFileServer);
  const lines = [
    "Limpet does not read pm2's files. Run this instead:",
    ...(hasSeveral
      ? lasting.map((app) => `  ${app.translate()}`)
      : [`  ${first.translate(scheduled.flatMap(flagOf))}`]),
    ...(lasting.some(({ isAsIs }) => isAsIs) ? ['With --as-is, have the command listen on 127.0.0.1:$PORT.'] : []),
    ...lasting.flatMap(({ fileServerNotes }) => fileServerNotes),
    ...(/\benv\w*["']?\s*:/.test(text) && (apps.length === 0 || programs.length > 0)
      ? ['Put the variables from env in a file, and pass that file to --env-file.']
      : []),
    ...(hasSeveral ? ['Each app that listens needs a --port, --admin-port and --run-dir of its own.'] : []),
    ...(hasSeveral && programs.length > 0
      ? [
          "An app that does not listen, such as a queue worker, is a job. Add the matching line below to the site's command instead:",
          ...programs.map((app) => `  ${formatCommand([...flagOf(app), ...killSignal])}`),
        ]
      : []),
    ...(hasSeveral ? programs : scheduled).flatMap(({ jobNotes }) => jobNotes),
  ];
  const gaps = lines.some((line) => /<\w+>/.test(line)) ? ['Fill in the placeholders between < and >.'] : [];
  return [...lines, ...gaps, 'The other settings are in docs/migration.md#from-pm2'].join('\n');
}
