import { flagOf, namesOf, optionNames, options } from '../options/options.ts';
import type { Command } from './command.ts';

/** Generates the bash function from the command and option tables. */
export function formatCompletion(commands: readonly Command[]): readonly string[] {
  const names = commands.map(({ name }) => name);
  const nodeCommands = commands.filter(({ wordName }) => wordName.startsWith('a node')).map(({ name }) => name);
  return [
    '# bash completion for limpet: eval "$(limpet completion bash)"',
    '_limpet() {',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: bash has them, too
    '  local word="${COMP_WORDS[COMP_CWORD]}" before="${COMP_WORDS[COMP_CWORD-1]}" words=',
    '  if [ "$COMP_CWORD" -eq 1 ]; then',
    `    words='${[...names, 'help'].join(' ')}'`,
    '  else',
    '    case "$before" in',
    ...choices().map(([flag, values]) => `      ${flag}) words='${values}' ;;`),
    '    esac',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: bash has them, too
    '    [ -n "$words" ] || case "${COMP_WORDS[1]}:$word" in',
    ...commands.map((command) => `      ${command.name}:-*) words='${flagsOf(command)}' ;;`),
    `      ${nodeCommands.map((name) => `${name}:*`).join('|')})`,
    // Node names come from the log files, so completion need not query the cluster.
    '        words=$(cd .limpet/logs 2>/dev/null && printf "%s\\n" n*.log | sed -n "s/\\.log$//p") ;;',
    `      help:*) words='${names.join(' ')}' ;;`,
    '    esac',
    '  fi',
    '  COMPREPLY=($(compgen -W "$words" -- "$word"))',
    '}',
    // `-o default` falls back to file names.
    'complete -o default -F _limpet limpet',
  ];
}

const flagsOf = ({ flags, options: own }: Command): string =>
  [...flags.map(({ flag }) => flag), ...own.flatMap(namesOf).map(flagOf), '--help'].join(' ');

/** Options that take one of a few words: `<buddy|memory>`. */
const choices = (): readonly (readonly [string, string])[] =>
  optionNames.flatMap((name) => {
    const words = options[name].reader.placeholder.slice(1, -1).split('|');
    return words.length > 1 && words[0] !== 'n'
      ? namesOf(name).map((one) => [flagOf(one), words.join(' ')] as const)
      : [];
  });
