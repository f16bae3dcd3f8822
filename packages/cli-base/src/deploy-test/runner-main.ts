/** The runner of test-runner.ts. Its standard input says what to run, and its descriptor 3 is the link. */

import { Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { ShellCommand } from '@limpet/system';

/** From SIGTERM to SIGKILL. */
const endMs = 2_000;

const { line, cwd, env } = (await json(process.stdin)) as { line: string; cwd: string; env: NodeJS.ProcessEnv };
const link = new Socket({ fd: 3 }).on('error', () => {});
link.once('data', async (data) => {
  const [, port] = /^(\d{1,5})\n$/.exec(String(data)) ?? [];
  if (port === undefined) return void link.destroy();
  const command = new ShellCommand(line, {
    cwd,
    env: { ...env, BASE_URL: `http://127.0.0.1:${port}` },
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  // The link closes also if Limpet is killed.
  link.once('close', () => void command.end('SIGTERM', endMs));
  const { code } = await command.exited;
  // What the command has left in the background ends with the link.
  link.end(`${code}\n`, () => link.destroy());
});
