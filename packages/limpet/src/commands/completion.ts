import { LimpetError } from '@limpet/core';
import type { Command } from '../command-line/command.ts';
import { formatCompletion, shells } from '../command-line/format-completion.ts';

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
      throw new LimpetError('LIMPET_USAGE', { problem });
    }
    for (const line of formatCompletion(commands(), shell)) screen.raw(line);
    return 0;
  },
});
