import { usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { type JobGuess, matchJobs, parseJobLine } from '@limpet/config';

const nameOf = (line: string): string | null => parseJobLine(line).name;

const isSameWork: JobGuess = (old, line) => old.schedule === line.schedule && old.command === line.command;
const haveSameWork = (one: string, other: string): boolean => isSameWork(parseJobLine(one), parseJobLine(other));

/** A line may add a name to a job, or leave the name out. A second name for the same command is a second job. */
const isRepeated: JobGuess = (old, line) => [old.name, line.name].includes(null) && isSameWork(old, line);

/** The lines as `limpet status` names them after a start. */
export function withJobNames(lines: readonly string[]): readonly string[] {
  let number = 0;
  return lines.map((line) => (nameOf(line) === null ? `j${++number}: ${line}` : line));
}

/** `text` is a name, or a line with or without its name. */
function findDropped(lines: readonly string[], text: string): string {
  const named = withJobNames(lines);
  const fitting = lines.filter((line, at) => {
    const name = nameOf(named[at] ?? '');
    return text === name || (haveSameWork(line, text) && [null, name].includes(nameOf(text)));
  });
  const [found, second] = fitting;
  if (found !== undefined && second === undefined) return found;
  const flag = formatCommand(['--drop-job', text]);
  if (found !== undefined) throw usageError(`${flag} matches several jobs: pass the name of one`);
  throw usageError(
    lines.length === 0
      ? `${flag} finds no job among the service's flags. If the job is in the configuration file, remove it there, and run limpet reload`
      : `${flag} is not a job of the service, which has ${formatCommand(named)}`,
  );
}

/** The `former` lines of a service, with those of `--job` and without those of `--drop-job`. Throws LIMPET_USAGE. */
export function chooseJobs(flags: ReadonlyMap<string, readonly string[]>, former: readonly string[]): string[] {
  const trim = (lines: readonly string[] = []): readonly string[] => lines.map((line) => line.trim());
  const [before, given] = [trim(former).filter((line) => line !== ''), trim(flags.get('--job'))];
  if (given.includes('')) throw usageError('--job needs a command. To remove a job, use --drop-job');
  const dropped = trim(flags.get('--drop-job')).map((text) => findDropped(before, text));
  const kept = before.filter((line) => !dropped.includes(line));
  const { matches, added } = matchJobs(kept, String, given, [isRepeated]);
  const doubtful = added.find((line) => nameOf(line) === null);
  if (doubtful !== undefined && matches.size < kept.length)
    throw usageError(
      `${formatCommand(['--job', doubtful])} may be a new job or an edit, because the service has ${formatCommand(withJobNames(before))}. Give it a name, as in ${formatCommand(['--job', `task: ${doubtful}`])}, and remove what it replaces with --drop-job`,
    );
  // A job keeps its name.
  const edit = (old: string, line = old): string => (nameOf(line) === null ? old : line);
  return [...kept.map((old) => edit(old, matches.get(old))), ...added];
}

/** The `former` lines that none of `lines` repeats, or replaces by its name. */
export const findLostJobs = (former: readonly string[], lines: readonly string[]): readonly string[] =>
  former.filter(
    (old) =>
      old.trim() !== '' &&
      !lines.some((line) => haveSameWork(old, line) || (nameOf(old) !== null && nameOf(old) === nameOf(line))),
  );

/** What an install prints about the jobs that the service has now, and about those of its `former` flags that are gone. */
export function describeJobs(lines: readonly string[], former: readonly string[]): readonly string[] {
  const isGone = (old: string): boolean =>
    old.trim() !== '' && !lines.some((line) => line === old || (nameOf(old) === null && haveSameWork(old, line)));
  return [
    ...withJobNames(lines).map((line) => `  job    ${line}`),
    ...former.filter(isGone).map((line) => `  this has removed the job ${line}`),
  ];
}
