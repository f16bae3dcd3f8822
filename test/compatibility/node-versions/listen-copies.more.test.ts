import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { bindPort } from '../../../packages/supervisor/src/processes/bind-port.ts';

const program = fileURLToPath(new URL('count-accepts.ts', import.meta.url));
const copies = 20;

test('a server accepts at its copies while connections wait, and otherwise leaves them alone', async () => {
  const bound = await bindPort('127.0.0.1', 0);
  const child = spawn(process.execPath, ['--import', import.meta.resolve('tsx'), program, String(copies)], {
    stdio: ['pipe', 'pipe', 'inherit', ...Array<number>(1 + copies).fill(bound.fd)],
  });
  bound.close();
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines = createInterface({ input: child.stdout ?? process.stdin })[Symbol.asyncIterator]();
  await lines.next();
  const countTurns = async (clients: number, input = '.'): Promise<string> => {
    const sockets = Array.from({ length: clients }, () => connect(bound.port, '127.0.0.1').on('error', () => {}));
    await Promise.all(sockets.map((socket) => once(socket, 'connect')));
    child.stdin?.write(input);
    return (await lines.next()).value;
  };

  expect(await countTurns(70)).toBe('1 1 4 16 21 21 6 0');
  expect(await countTurns(7)).toBe('1 1 4 1 0');
  expect(await countTurns(4, 'c')).toBe('1 1 1 1 0');
});
