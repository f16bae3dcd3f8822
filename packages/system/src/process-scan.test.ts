import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { platform } from './platform.ts';
import { allPids, readProcStat } from './proc.ts';
import { withOneScan } from './process-scan.ts';
import { ShellCommand } from './shell-command.ts';

vi.mock('./proc.ts', { spy: true });

function start(count: number): readonly ShellCommand[] {
  const options = { cwd: '/', env: process.env, stdio: 'ignore' } as const;
  const commands = Array.from({ length: count }, () => new ShellCommand('exec sleep 60', options));
  onTestFinished(async () => void (await Promise.all(commands.map((command) => command.kill()))));
  vi.clearAllMocks();
  return commands;
}

describe.skipIf(!platform.hasProc)('twenty commands (needs /proc)', () => {
  test('share one scan, in which each finds its own process', () => {
    const commands = start(20);
    expect(withOneScan(() => commands.map(({ pids }) => pids))).toEqual(commands.map(({ shell }) => [shell.pid]));
    const read = vi.mocked(readProcStat).mock.calls.flat();
    expect(allPids).toHaveBeenCalledOnce();
    expect(read).toHaveLength(new Set(read).size);
  });

  test('share one scan while they wait, which has a command that was started after an earlier scan', async () => {
    await start(1)[0]?.untilEmpty(0);
    const commands = start(20);
    expect(await Promise.all(commands.map((command) => command.untilEmpty(0)))).not.toContain(true);
    expect(allPids).toHaveBeenCalledOnce();
  });
});
