import { type Command, clientOptions, serviceFlag, takesService } from '@limpet/cli-base/line/command';
import { wrap } from '@limpet/cli-base/terminal/layout';
import { environmentOf, flagOf, type OptionName, options } from '@limpet/config';

/** Help that goes to a pipe, such as a pager, fits the usual terminal. */
const widthFor = (columns: number): number => (Number.isFinite(columns) ? Math.min(columns, 100) : 80);

type HelpEntry = readonly [title: string, ...paragraphs: string[]];

/** The commands, under the tasks that they serve. */
export type CommandGroups = Readonly<Record<string, readonly Command[]>>;

export function formatHelp(groups: CommandGroups, version: string, columns: number): string {
  const width = widthFor(columns);
  return [
    ...wrap(`limpet ${version}: sticky sessions for Node that survive kill -9`, width),
    ...Object.entries(groups).flatMap(([task, commands]) => [
      '',
      task,
      ...commands.flatMap(({ name, summary }) => formatEntry([name, summary], 15, width)),
    ]),
    '',
    ...wrap('limpet <command> -h shows options and examples. limpet --version shows the version.', width, 0),
    ...wrap(
      'Begin with limpet start app.js, and in another terminal: limpet status, limpet kill n1, limpet stop.',
      width,
      0,
    ),
    '',
  ].join('\n');
}

const precedence =
  'A flag overrides the environment variable (in brackets), which overrides the configuration file (limpet.config.yaml, .json or .mjs; keys like adminPort), which overrides a --preset.';

/** The lines of a terminal that fills a laptop's screen. */
export const screenLines = 45;

/** A page that is longer than the screen is shortened, unless `all` is set. */
export function formatCommandHelp(command: Command, { columns = 80, all = false } = {}): string {
  const isShort = !all && formatPage(command, 80, 'usual').split('\n').length > screenLines;
  if (isShort) return formatPage(command, widthFor(columns), 'short');
  return formatPage(command, widthFor(columns), all ? 'all' : 'usual');
}

function formatPage(command: Command, width: number, form: 'short' | 'usual' | 'all'): string {
  const isShort = form === 'short';
  // Nearly every command has --run-dir and --config, so only `--help all` explains them in full.
  const entryOf = (name: OptionName): HelpEntry =>
    form === 'usual' && clientOptions.includes(name) ? summarizeOption(name) : describeOption(name);
  const entries: readonly HelpEntry[] = [
    ...[...command.flags, ...(takesService(command) && !isShort ? [serviceFlag] : [])]
      .filter(({ isHidden, isRare }) => !isHidden && !(isRare && isShort))
      .map(({ flag, placeholder, means }): HelpEntry => [`${flag} ${placeholder}`, isShort ? shorten(means) : means]),
    ...(isShort ? (command.commonOptions ?? command.options).map(summarizeOption) : command.options.map(entryOf)),
    isShort ? ['--help all', 'Shows all options and examples in full.'] : ['-h, --help', 'Shows this text.'],
  ];
  return [
    ...wrap(`limpet ${command.usage}`, width),
    '',
    ...wrap(`  ${command.about}`, width, 0),
    '',
    'Options',
    ...entries.flatMap((entry) => formatEntry(entry, width < 72 ? 6 : 28, width)),
    '',
    ...(!isShort && command.options.length > 2 ? [...wrap(precedence, width, 0), ''] : []),
    'Examples',
    // With the backslashes, a wrapped example can still be pasted into a shell.
    ...command.examples
      .slice(0, isShort ? 3 : undefined)
      .flatMap(([line, means]) => [wrap(`  ${line}`, width - 2).join(' \\\n'), ...wrap(`      ${means}`, width, 0)]),
    ...(isShort ? [] : ['', ...wrap('Exit codes: 0 success, 1 failure, 2 wrong usage.', width)]),
    '',
  ].join('\n');
}

/** Keeps the first sentence, without a long list after a colon, and the default. */
const shorten = (text: string): string =>
  text
    .split(/(?<=\.) (?=[A-Z])/)
    .filter((sentence, at) => at === 0 || sentence.startsWith('Default: '))
    .map((sentence) => sentence.replace(/: .{100,}/, '.'))
    .join(' ');

const titleOf = (name: OptionName): string => `${flagOf(name)} ${options[name].reader.placeholder}`;

function summarizeOption(name: OptionName): HelpEntry {
  const { reader, byDefault, means } = options[name];
  const summary = shorten(byDefault && !reader.isSwitch ? `${means} Default: ${byDefault}.` : means);
  return [titleOf(name), reader.repeatable ? `${summary} May be repeated.` : summary];
}

function describeOption(name: OptionName): HelpEntry {
  const { reader, byDefault, means, effect } = options[name];
  const facts = [
    `Default: ${byDefault || 'not set'}`,
    `allowed: ${reader.allowed}`,
    ...(reader.unit === null ? [] : [`unit: ${reader.unit}`]),
  ];
  return [titleOf(name), means, effect, `${facts.join('; ')} [${environmentOf(name)}]`];
}

function formatEntry([head, ...paragraphs]: HelpEntry, indent: number, width: number): readonly string[] {
  const lines = paragraphs.flatMap((text) => wrap(text, width - indent, 0)).map((line) => ' '.repeat(indent) + line);
  const title = `  ${head.trim()}`;
  if (title.length + 2 > indent)
    return [...wrap(title.length > width ? title.replaceAll('|', ' | ') : title, width), ...lines];
  return lines.map((line, at) => (at === 0 ? title + line.slice(title.length) : line));
}
