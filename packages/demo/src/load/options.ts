import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

export interface LoadOptions {
  readonly sessions: number;
  readonly connections: number;
  /** Seconds. */
  readonly duration: number;
  /** Maximum number of requests. */
  readonly requests: number;
  /** Null selects the cluster of the run directory. */
  readonly url: string | null;
  readonly runDir: string;
  readonly json: boolean;
  /** The node to kill when half of the time is over. */
  readonly kill?: string | undefined;
}

interface NumberOption {
  readonly default: number;
  readonly least: number;
  readonly most: number;
  readonly help: string;
}

const numbers = {
  sessions: { default: 200, least: 1, most: 100_000, help: 'sessions, each with its own counter' },
  connections: { default: 20, least: 1, most: 1_000, help: 'connections; each serves its share of the sessions' },
  duration: { default: 10, least: 1, most: 3_600, help: 'seconds' },
  requests: { default: 5_000_000, least: 1, most: 100_000_000, help: 'stops after so many requests' },
} as const satisfies Record<string, NumberOption>;

export const loadHelp = `usage: npm run load -- [options]

Loads the demo with autocannon. Each request counts up a number in one of many sessions, and each response is compared with the writes that were acknowledged.
Exit code 0: nothing lost, nothing doubled. 1: something was, or could not be checked. 2: wrong usage.

${Object.entries(numbers)
  .map(([name, option]) => `${`  --${name} <number>`.padEnd(26)}${option.help} (${option.default})`)
  .join('\n')}
  --kill <node>           kills this node, such as n3, when half of the time is over
  --url <url>             the app (that of the run directory, else http://127.0.0.1:8080)
  --run-dir <folder>      where the cluster keeps its files (LIMPET_RUN_DIR, else .limpet)
  --json                  one JSON object instead of the table
  -h, --help`;

export type ReadOptions =
  | { readonly kind: 'options'; readonly options: LoadOptions }
  | { readonly kind: 'help' }
  | { readonly kind: 'wrong'; readonly problems: readonly string[] };

/** Returns the options, or all their problems at once. */
export function readOptions(args: readonly string[], environment = process.env): ReadOptions {
  // Without `--`, `npm run` passes no flag on, and only names it in a variable.
  const taken = [...Object.keys(numbers), 'kill', 'url', 'run-dir', 'json'].find(
    (name) => environment.npm_lifecycle_event === 'load' && `npm_config_${name.replace('-', '_')}` in environment,
  );
  if (taken !== undefined && !args.some((word) => word.startsWith('--'))) {
    const remedy = `put -- before the arguments, as in \`npm run load -- --${taken} …\``;
    return { kind: 'wrong', problems: [`npm has taken --${taken} for itself: ${remedy}`] };
  }
  let values: Record<string, string | boolean | undefined>;
  try {
    values = parse(args);
  } catch (error) {
    return { kind: 'wrong', problems: [error instanceof Error ? error.message : String(error)] };
  }
  if (values.help) return { kind: 'help' };
  const problems: string[] = [];
  const number = (name: keyof typeof numbers): number => {
    const option = numbers[name];
    const value = values[name] === undefined ? option.default : Number(values[name]);
    if (!Number.isInteger(value) || value < option.least || value > option.most)
      problems.push(`--${name} must be a whole number from ${option.least} to ${option.most}`);
    return value;
  };
  const url = typeof values.url === 'string' ? values.url : null;
  if (url !== null && !/^https?:$/.test(URL.canParse(url) ? new URL(url).protocol : ''))
    problems.push(`--url must be an http or https URL, not "${url}"`);
  const kill = typeof values.kill === 'string' ? values.kill : undefined;
  if (kill !== undefined && !/^n[1-9]\d*$/.test(kill))
    problems.push(`--kill must name a node, such as n3, not "${kill}"`);
  const options: LoadOptions = {
    ...(kill !== undefined && { kill }),
    sessions: number('sessions'),
    connections: number('connections'),
    duration: number('duration'),
    requests: number('requests'),
    url,
    runDir: typeof values['run-dir'] === 'string' ? values['run-dir'] : process.env.LIMPET_RUN_DIR || '.limpet',
    json: values.json === true,
  };
  return problems.length > 0 ? { kind: 'wrong', problems } : { kind: 'options', options };
}

function parse(args: readonly string[]): Record<string, string | boolean | undefined> {
  const text = { type: 'string' } as const;
  const flag = { type: 'boolean' } as const;
  return parseArgs({
    args: [...args],
    options: {
      sessions: text,
      connections: text,
      duration: text,
      requests: text,
      url: text,
      kill: text,
      'run-dir': text,
      json: flag,
      help: { ...flag, short: 'h' },
    },
  }).values;
}

const defaultUrl = 'http://127.0.0.1:8080';

/** Where the app is: as asked, else as the running cluster wrote into its run directory, else the default. */
export async function findTarget(url: string | null, runDir: string): Promise<string> {
  if (url !== null) return url;
  const found: unknown = await readFile(join(runDir, 'cluster.json'), 'utf8')
    .then((text) => JSON.parse(text).url)
    .catch(() => null);
  return typeof found === 'string' && URL.canParse(found) ? found : defaultUrl;
}

/** Why the app at `url` cannot be loaded, or null when it has a counter. */
export async function refuseTarget(url: string): Promise<string | null> {
  try {
    const response = await fetch(new URL('/api/counter', url), { signal: AbortSignal.timeout(15_000) });
    if (response.ok) return null;
    return `${url}/api/counter answers ${response.status}: this load needs the demo app`;
  } catch {
    return `nothing answers at ${url}: start a cluster with npm start, or name another with --url`;
  }
}
