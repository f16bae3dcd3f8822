import { setTimeout as sleep } from 'node:timers/promises';
import { clientCommand, findRunDir, flag, type Invocation, jsonFlag, usageError } from '@limpet/cli-base/line/command';
import { adviseWord } from '@limpet/cli-base/line/other-spellings';
import {
  formatOutputEntry,
  type OutputEntry,
  parseJsonLine,
  parseOutputEntry,
} from '@limpet/cli-base/terminal/log-entries';
import { duration } from '@limpet/config';
import { didYouMean, LimpetError } from '@limpet/core';

/** Polling interval for `-f`. */
const pollMs = 100;
const linesUsual = 20;
const linesMax = 10_000;
const age = duration(0, Number.MAX_SAFE_INTEGER);

export const logs = clientCommand({
  name: 'logs',
  usage: 'logs [node] [-f] [--lines <n>] [--since <time>] [--raw] [--json]',
  summary: 'shows the logs of the app and of Limpet',
  about:
    "Prints the last lines of every log in the run directory. To see only one log, name a node (n2), a balancer (b1), a job (j1), the access log (access) or the supervisor (supervisor). The supervisor's log reports crashes, restarts and deploys. Lines have a time and a level, and are sorted by time. The command also works when the cluster is stopped.",
  words: [0, 1],
  wordName: 'a node',
  flags: [
    flag('-f', 'Follows new output until Ctrl-C.'),
    flag('--follow', 'The same as -f.'),
    flag('--lines <n>', `Number of lines from each log. Default: ${linesUsual}.`),
    flag('--since <time>', 'All lines since a time, such as 10m, 14:30 or "2027-01-08 14:30".'),
    flag('--raw', 'Leaves out time, level and name.'),
    jsonFlag,
  ],
  examples: [
    ['limpet logs -f', 'everything, as it is written'],
    ['limpet logs n2 --lines 100', 'what n2 wrote before it died'],
    ['limpet logs --since 1h', 'everything from the last hour'],
    ['limpet logs supervisor', 'recent crashes, restarts and deploys'],
    ['limpet logs access -f', 'requests, with --access-log'],
  ],
  async run(call) {
    const lines = readLines(call);
    const [since] = call.flags.get('--since') ?? [];
    const sinceMs = since === undefined ? 0 : readSince(since, Temporal.Now.zonedDateTimeISO());
    const runDir = await findRunDir(call);
    const { listLogs, OutputLogReader } = await import('@limpet/supervisor');
    const print = call.flags.has('--json')
      ? await openJsonPrinter(call)
      : (entry: OutputEntry) => printText(call, entry);
    const [wanted] = call.words;
    const files = new Map<string, InstanceType<typeof OutputLogReader>>();
    const pending: OutputEntry[] = [];
    const open = (name: string, count: number): void => {
      let last: OutputEntry | null = null;
      const onLine = (line: string, at: number): void => {
        last = parseOutputEntry(name, line, at, last);
        if (last.at >= sinceMs) pending.push(last);
      };
      files.set(name, new OutputLogReader(runDir, name, count, onLine));
    };
    const flush = (): void => {
      for (const entry of pending.splice(0).sort((a, b) => a.at - b.at)) print(entry);
    };
    call.screen.progress(null);
    for (const name of choose(wanted, listLogs(runDir), runDir)) open(name, lines);
    while (call.flags.has('-f') || call.flags.has('--follow')) {
      flush();
      await sleep(pollMs);
      for (const file of files.values()) file.readNew();
      // A deploy or a scale-up adds files.
      const present = wanted === undefined ? listLogs(runDir) : [];
      for (const name of present) if (name !== 'access' && !files.has(name)) open(name, linesMax);
    }
    for (const file of files.values()) file.close();
    if (pending.length === 0 && lines > 0 && !call.flags.has('--json'))
      call.screen.err(
        `there is no output${wanted === undefined ? '' : ` of ${wanted}`} ${since === undefined ? 'yet' : `since ${since}`}`,
      );
    flush();
    return 0;
  },
});

async function openJsonPrinter({ screen }: Invocation): Promise<(entry: OutputEntry) => void> {
  const { createJsonLogger } = await import('../output/json-log.ts');
  const log = createJsonLogger({ write: (text) => screen.raw(text.slice(0, -1)) }, false);
  log.level = 'debug';
  return ({ name, line, at, level }) => log[level]({ time: new Date(at), node: name, line });
}

function printText({ words, flags, screen }: Invocation, entry: OutputEntry): void {
  const { name, line } = entry;
  // Programs read these lines, as in `limpet logs n1 | jq`.
  const isData = name === 'access' || (words.length > 0 && !screen.isTerminal && parseJsonLine(line) !== null);
  if (flags.has('--raw') || isData) screen.raw(line);
  else screen.out('', formatOutputEntry(entry, screen));
}

function readLines({ flags, problems }: Invocation): number {
  const text = flags.get('--lines')?.[0] ?? String(linesUsual);
  const wrong =
    /^\d{1,5}$/.test(text) && Number(text) <= linesMax
      ? []
      : [`--lines takes a number up to ${linesMax}, not "${text}"`];
  const [problem] = [...problems, ...wrong];
  if (problem !== undefined) throw usageError(problem);
  return flags.has('--since') && !flags.has('--lines') ? Number.MAX_SAFE_INTEGER : Number(text);
}

/** In milliseconds since the epoch. A time without an offset is local, as in the output, and one without a date is the last such time. */
export function readSince(written: string, now: Temporal.ZonedDateTime): number {
  const text = written.trim();
  // A bare number could be a year, an hour or a number of minutes.
  const agoMs = /[a-z]/i.test(text) ? age.read(text.replace(/^-| +ago$/gi, ''), '') : undefined;
  if (agoMs !== undefined) return now.epochMilliseconds - agoMs;
  try {
    if (/^\d\d?:\d\d(?::[\d.]+)?$/.test(text)) {
      const today = now.withPlainTime(text.replace(/^\d:/, '0$&'));
      return (today.epochMilliseconds > now.epochMilliseconds ? today.subtract({ days: 1 }) : today).epochMilliseconds;
    }
    if (/:.*[Z+-]/i.test(text)) return Temporal.Instant.from(text).epochMilliseconds;
    return Temporal.PlainDateTime.from(text).toZonedDateTime(now.timeZoneId).epochMilliseconds;
  } catch {
    throw usageError(`--since takes a time such as 10m, 2h, 14:30 or "2027-01-08 14:30", not "${written}"`);
  }
}

/** The access log is left out by default, because its volume would hide the other output. */
function choose(wanted: string | undefined, present: readonly string[], runDir: string): readonly string[] {
  if (present.length === 0) throw new LimpetError('LIMPET_NO_CLUSTER', { dir: runDir });
  if (wanted === undefined) return present.filter((name) => name !== 'access');
  if (present.includes(wanted)) return [wanted];
  const problem = `there is no output of "${wanted}"${didYouMean(wanted, present)}; there are logs of ${present.join(', ')}${adviseWord('logs', wanted)}`;
  throw usageError(problem);
}
