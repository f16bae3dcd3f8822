/** Translates a process file of pm2. The file is searched and never run, because root may be the one who asks. */

import { readFileSync } from 'node:fs';
import { basename, extname, relative } from 'node:path';
import { attempt } from '@limpet/core';
import { formatCommand } from '../line/shell-line.ts';

/** The endings by which pm2 tells its own files from apps, and the usual names. */
const namePattern = /\.(?:json5?|ya?ml|config\.[cm]?js)$|^(?:ecosystem|pm2)\b.*\.[cm]?js$/i;

/** Limpet's flags by pm2's keys. */
const flagsByKey = {
  PORT: '--port',
  max_memory_restart: '--max-memory',
  listen_timeout: '--ready-timeout',
  kill_timeout: '--kill-timeout',
  node_args: '--node-args',
};

/** The value of a key in JavaScript, JSON or YAML, if it is written out. In YAML, a line may have a string without quotes. */
function readValue(text: string, key: string): string | undefined {
  const value = String.raw`(?:(["'\x60])([^"'\x60$\n]*)\1|([\w./-]+))[ \t]*(?:[,}#\r\n]|//|$)`;
  const [, , quoted, bare] = new RegExp(String.raw`(?<![\w.])${key}["']?\s*:[ \t]*${value}`).exec(text) ?? [];
  const isYaml = !/[{}]/.test(text);
  return quoted ?? (isYaml || /^(?:-?\d+|true|false)$/.test(bare ?? '') ? bare : undefined);
}

/** What pm2 runs a script with, by its ending. Any other is a program. */
const interpreters: Readonly<Record<string, string>> = {
  '.js': 'node',
  '.cjs': 'node',
  '.mjs': 'node',
  '.ts': 'node',
  '.py': 'python3',
  '.sh': 'bash',
  '.rb': 'ruby',
  '.php': 'php',
};

/** With `autorestart`, `cron_restart` only restarts an app that runs all the time. A sixth field, for the seconds, comes first. */
function readSchedule(text: string): string | undefined {
  if (readValue(text, 'autorestart') !== 'false' || !/\bcron_restart\b/.test(text)) return undefined;
  const written =
    readValue(text, 'cron_restart') ?? /\bcron_restart: +([\d@][^#\r\n]*)/.exec(text)?.[1] ?? '<schedule>';
  return written.trim().replace(/^\d+\s+(?=(?:\S+\s+){4}\S+$)/, '');
}

/** The flag that runs this app beside `site`. */
function translateJob(text: string, site: string): readonly string[] {
  const [script = '<file>', args, nodeArgs, named] = ['script', 'args', 'node_args', 'interpreter'].map((key) =>
    readValue(text, key),
  );
  const folder = relative(readValue(site, 'cwd') ?? '.', readValue(text, 'cwd') ?? '.');
  const interpreter = named === 'none' ? undefined : (named ?? interpreters[extname(script)]);
  const enter = folder === '' ? undefined : `${formatCommand(['cd', folder])} &&`;
  // A script with blanks is a whole command.
  const program = /\s/.test(script) ? [script] : [interpreter, interpreter && nodeArgs, script];
  return ['--job', [readSchedule(text), enter, ...program, args].filter(Boolean).join(' ')];
}

/** pm2 ends its apps with SIGINT. */
const killSignal = ['--kill-signal', 'SIGINT'];

function translateApp(text: string, jobs: readonly string[] = []): string {
  const [script = '<file>', cwd, args] = ['script', 'cwd', 'args'].map((key) => readValue(text, key));
  const instances = /\binstances\b/.test(text) ? (readValue(text, 'instances') ?? 'max') : '1';
  const words = ['--nodes', /^[1-9]\d*$/.test(instances) ? instances : 'auto'];
  for (const [key, flag] of Object.entries(flagsByKey)) {
    const value = readValue(text, key);
    if (value !== undefined) words.push(flag, key.endsWith('timeout') ? `${value}ms` : value);
  }
  if (readValue(text, 'wait_ready') === 'true') words.push('--wait-ready');
  if (/\bwatch["']?\s*:\s*(?:true|["'[])/.test(text)) words.push('--watch');
  if (jobs.length > 0) words.push(...jobs.flatMap((job) => translateJob(job, text)), ...killSignal);
  // With a program such as npm as the script, the arguments are part of the command.
  const isCommand = args !== undefined && /^[\w-]+$/.test(script);
  const app = script === '<file>' ? script : formatCommand([isCommand ? `${script} ${args}` : script]);
  const rest = args === undefined || isCommand ? '' : ` -- ${args}`;
  return `${cwd === undefined ? '' : `${formatCommand(['cd', cwd])} && `}limpet start ${app} ${formatCommand(words)}${rest}`;
}

/** What to run instead of this file; null if it is no file of pm2. */
export function explainPm2File(file: string): string | null {
  if (!namePattern.test(basename(file))) return null;
  const text = attempt(() => new TextDecoder().decode(readFileSync(file)), '').replace(/^\s*(?:\/\/|#).*/gm, '');
  const apps = text.split(/\}\s*,\s*\{|^\s*- (?=\w+\s*:)/m).filter((part) => /\bscript["']?\s*[:,}]/.test(part));
  if (/\.listen\(/.test(text) || (apps.length === 0 && !/^ecosystem\./i.test(basename(file)))) return null;
  const isOnlySite = apps.length === 1 && /\bPORT\b/.test(text);
  const scheduled = isOnlySite ? [] : apps.filter((app) => readSchedule(app) !== undefined);
  const lasting = apps.filter((app) => !scheduled.includes(app));
  const first = lasting[0] ?? (apps.length === 0 ? text : '');
  const hasSeveral = lasting.length > 1;
  return [
    "Limpet does not read pm2's files. Run this instead:",
    ...(hasSeveral ? lasting.map((app) => `  ${translateApp(app)}`) : [`  ${translateApp(first, scheduled)}`]),
    ...(/\benv\w*["']?\s*:/.test(text) ? ['Put the variables of env into a file, and name that with --env-file.'] : []),
    ...(hasSeveral
      ? [
          'Each app that listens needs a --port, --admin-port and --run-dir of its own.',
          "An app that does not listen, such as a queue's worker, is a job. Add its line from these to the site's command instead:",
          ...apps.map((app) => `  ${formatCommand([...translateJob(app, first), ...killSignal])}`),
        ]
      : []),
    'The other settings are in docs/migration.md#from-pm2',
  ].join('\n');
}
