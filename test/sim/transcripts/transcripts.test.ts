import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { installVirtualHost } from '../machine/host.ts';
import { begin, run } from './commands.ts';
import { type Block, formatScript, parseScript } from './script.ts';
import type { ScriptedCluster } from './scripted-cluster.ts';

const folder = new URL('./', import.meta.url);
const isWriting = process.env['LIMPET_TRANSCRIPTS'] === 'write';
const scripts = readdirSync(folder).filter((name) => name.endsWith('.txt'));

/** The script again, with what its commands lead to now. */
async function play(text: string): Promise<string> {
  const restoreHost = installVirtualHost();
  try {
    let story: ScriptedCluster | null = null;
    const played: Block[] = [];
    for (const block of parseScript(text)) {
      for (const line of block.commands) {
        if (story === null) story = await begin(line);
        else await run(story, line);
      }
      played.push({ ...block, output: story?.world.log.take() ?? [] });
    }
    await story?.check();
    return formatScript(played);
  } finally {
    restoreHost();
  }
}

describe('a transcript', () => {
  test.each(scripts)('repeats as it is written: %s', async (name) => {
    const file = new URL(name, folder);
    const text = readFileSync(file, 'utf8');
    const played = await play(text);
    if (isWriting) writeFileSync(file, played);
    else expect(played).toBe(text);
  });

  test('fails at an unknown command', async () => {
    await expect(play('cluster of 2 nodes\nburn n1\n----\n')).rejects.toThrow('unknown command: burn n1');
  });

  test('fails if a session cannot be read at the end', async () => {
    await expect(play('cluster of 2 nodes\nu1 has a session on n1\nkill n1 n2\n----\n')).rejects.toThrow(
      'u1 is not served',
    );
  });
});
