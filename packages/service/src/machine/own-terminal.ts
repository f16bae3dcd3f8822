import { type ChildProcess, spawn } from 'node:child_process';
import { isatty } from 'node:tty';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { systemPath, tryProgram } from './machine.ts';

/**
 * Starts a program that gives up root's rights, with no descriptor of root's terminal. A session of its own is not enough: what it leaves
 * behind could go on reading what root types. So root copies input and output until the program ends, through a new terminal, or through
 * pipes if one of the three streams is redirected. The program ends when root's terminal closes.
 */
export function spawnOffTerminal(words: readonly string[], variables: NodeJS.ProcessEnv): ChildProcess {
  const env = { ...variables, PATH: systemPath };
  const isTerminal = [0, 1, 2].map((fd) => isatty(fd));
  if (!isTerminal.includes(false) && tryProgram(['script', '--version']).isOk) {
    const script = spawn('script', ['--quiet', '--return', '--command', `exec ${formatCommand(words)}`, '/dev/null'], {
      stdio: 'inherit',
      env: { ...env, SHELL: '/bin/sh' },
    });
    process.on('SIGHUP', () => script.kill('SIGHUP'));
    return script;
  }
  const [file = '', ...args] = words;
  const child = spawn(file, args, { stdio: isTerminal.map((is) => (is ? 'pipe' : 'inherit')), detached: true, env });
  // Only this process can tell a closed terminal from nohup, under which no stream is a terminal.
  process.on('SIGHUP', () => isTerminal.includes(true) && child.kill('SIGTERM'));
  if (child.stdin !== null) {
    process.stdin.pipe(child.stdin).on('error', () => {});
    child.once('exit', () => process.stdin.destroy());
  }
  child.stdout?.pipe(process.stdout);
  child.stderr?.pipe(process.stderr);
  return child;
}
