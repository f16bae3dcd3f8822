import { LimpetError } from '@limpet/core';
import type { Command } from '../command-line/command.ts';
import { formatCompletion } from '../command-line/format-completion.ts';

/** `commands` is a function because the list includes this command. */
export const completionOf = (commands: () => readonly Command[]): Command => ({
  name: 'completion',
  usage: 'completion bash',
  summary: 'prints what bash needs to complete commands, options and nodes',
  about:
    'Prints a bash function that completes commands, options, their values, and the nodes of the cluster in this folder. The function starts no limpet process, so it responds at once. In zsh, run `autoload bashcompinit && bashcompinit` first.',
  words: [1, 1],
  wordName: 'a shell',
  options: [],
  flags: [],
  examples: [
    ['eval "$(limpet completion bash)"', 'for this shell; add it to ~/.bashrc to keep it'],
    ['limpet completion bash > /etc/bash_completion.d/limpet', 'for everybody on the machine'],
  ],
  async run({ words: [shell], problems, screen }) {
    const wrong = shell === undefined || shell === 'bash' ? problems : [`there is none for ${shell}: only for bash`];
    if (wrong.length > 0) throw new LimpetError('LIMPET_USAGE', { problem: wrong.join('; ') });
    for (const line of formatCompletion(commands())) screen.out(line);
    return 0;
  },
});
