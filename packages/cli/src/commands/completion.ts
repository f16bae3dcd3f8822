import { type Command, clientOptions, serviceFlag, takesService, usageError } from '@limpet/cli-base/line/command';
import { flagOf, optionNames, options } from '@limpet/config';

/** `commands` is a function because the list includes this command. */
export const completionOf = (commands: () => readonly Command[]): Command => ({
  name: 'completion',
  usage: 'completion <bash|zsh|fish>',
  summary: 'prints a completion script for bash, zsh or fish',
  about:
    'Prints a script that completes commands, options, their values and running nodes, after both limpet and npx limpet. It finds the nodes in the run directory: .limpet, or the one that the command line or LIMPET_RUN_DIR names.',
  words: [1, 1],
  wordName: 'a shell',
  options: [],
  flags: [],
  examples: [
    ['eval "$(limpet completion bash)"', 'for this shell; add it to ~/.bashrc to keep it'],
    ['eval "$(npx limpet completion zsh)"', 'the same for ~/.zshrc'],
    ['limpet completion fish | source', 'the same for ~/.config/fish/config.fish'],
  ],
  async run({ words: [word], problems, screen }) {
    const shell = shells.find((one) => one === word);
    if (shell === undefined || problems.length > 0) {
      const problem = problems.join('; ') || `there is no completion for ${word}: choose ${shells.join(', ')}`;
      throw usageError(problem);
    }
    for (const line of formatCompletion(commands(), shell)) screen.raw(line);
    return 0;
  },
});

export const shells = ['bash', 'zsh', 'fish'] as const;
type Shell = (typeof shells)[number];

/** Generates the completion script from the command and option tables. */
export const formatCompletion = (commands: readonly Command[], shell: Shell): readonly string[] =>
  scripts[shell](`sh -c '${formatCandidates(commands)}' sh`).split('\n');

/** Each script passes the words up to the cursor to `candidates`. Other commands of npx keep the completion that they had. */
const scripts: { readonly [shell in Shell]: (candidates: string) => string } = {
  bash: (candidates) => `# bash completion for limpet: eval "$(limpet completion bash)"
_limpet_candidates() { ${candidates} "$@"; }
_limpet() {
  local found
  if found=$(_limpet_candidates "\${COMP_WORDS[@]:0:COMP_CWORD+1}"); then
    COMPREPLY=($(compgen -W "$found" -- "\${COMP_WORDS[COMP_CWORD]}"))
  elif [ -n "$_limpet_npx" ]; then "$_limpet_npx" "$@"
  fi
}
_limpet_npx=\${_limpet_npx-$(complete -p npx 2>/dev/null | sed -n 's/.*-F \\([^ ]*\\).*/\\1/p')}
complete -o default -F _limpet limpet npx`,
  zsh: (candidates) => `# zsh completion for limpet: eval "$(limpet completion zsh)"
_limpet_candidates() { ${candidates} "$@"; }
_limpet() {
  local found
  if found=$(_limpet_candidates "\${(@Q)words[1,CURRENT]}"); then compadd -- \${(f)found} || _files
  else \${_limpet_npx:-_default}
  fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
_limpet_npx=\${_limpet_npx-$_comps[npx]}
compdef _limpet limpet npx`,
  fish: (candidates) => `# fish completion for limpet: limpet completion fish | source
function __limpet_candidates
  set -l word (commandline -ct)
  ${candidates} (commandline -opc) "$word"
end
complete -c limpet -c npx -f -n '__limpet_candidates | string length -q' -a '(__limpet_candidates)'
`,
};

/**
 * A POSIX script that prints the candidates for its last argument, and exits with 1 if the command is not limpet. It reads the run
 * directory itself, because starting Node would delay each key. It has no single quote and no doubled backslash, which the shells quote
 * differently.
 */
function formatCandidates(commands: readonly Command[]): string {
  const names = commands.map(({ name }) => name).join(' ');
  const nodeCommands = commands.filter(({ wordName }) => wordName.startsWith('a node')).map(({ name }) => `${name}:*`);
  const valueCases = choices().map(([flag, values]) => `  ${flag}) offer ${values} ;;`);
  const flagCases = commands.map((command) => `  ${command.name}:-*) offer ${flagsOf(command)} ;;`);
  return `
offer() { for one; do printf "%s\\n" "$one"; done; exit 0; }
if [ "\${1##*/}" = npx ]; then
  shift
  while [ "\${1#-}" != "$1" ]; do shift; done
  [ $# -gt 1 ] && [ "\${1%%@*}" = limpet ] || exit 1
fi
shift
[ $# -gt 1 ] || offer ${names} help
dir=\${LIMPET_RUN_DIR:-.limpet} word=
for next; do
  [ "$next" = = ] && continue
  before=$word word=$next
  case $before in --) offer ;; --run-dir) dir=$word ;; --run-dir=*) dir=\${before#*=} ;; esac
done
live_nodes() {
  tr -d \\" < "$dir/processes.json" | tr "{" "\\n" | sed -n "s/^name:\\(n[0-9]*\\),.*pid:\\([0-9]*\\).*/\\1 \\2/p" |
    while read -r node pid; do kill -0 "$pid" && echo "$node"; done
} 2>/dev/null
drained_nodes() {
  tr -d \\" < "$dir/wishes.json" | sed -n "s/.*drained:\\[\\([n0-9,]*\\)].*/\\1/p" | tr , " "
} 2>/dev/null
case $before in
${valueCases.join('\n')}
  --to) offer home $(live_nodes) ;;
  --help|-h) offer all ;;
  ${valueFlags(commands).join('|')}) offer ;;
esac
case $1:$word in
${flagCases.join('\n')}
  undrain:*) offer $(drained_nodes) ;;
  ${nodeCommands.join('|')}) offer $(live_nodes) ;;
esac
case $#:$1 in
  2:help) offer ${names} ;;
  2:canary) offer start share promote recall link list ;;
  2:completion) offer ${shells.join(' ')} ;;
esac
`;
}

const flagsOf = (command: Command): string =>
  [
    ...command.flags.flatMap(({ flag, isHidden }) => (isHidden ? [] : flag)),
    ...command.options.map(flagOf),
    ...(takesService(command) ? [serviceFlag.flag] : []),
    '--help',
  ].join(' ');

/** The word after one of these flags is its value, not a node. */
const valueFlags = (commands: readonly Command[]): readonly string[] => [
  ...new Set(commands.flatMap(({ flags }) => flags.filter(({ kind }) => kind !== 'switch').map(({ flag }) => flag))),
  ...clientOptions.map(flagOf),
  serviceFlag.flag,
];

/** Options that take one of a few words: `<buddy|memory>`. */
const choices = (): readonly (readonly [string, string])[] =>
  optionNames.flatMap((name) => {
    const words = options[name].reader.placeholder.slice(1, -1).split('|');
    return words.length > 1 && words[0] !== 'n'
      ? [[flagOf(name), words.map((word) => `"${word}"`).join(' ')] as const]
      : [];
  });
