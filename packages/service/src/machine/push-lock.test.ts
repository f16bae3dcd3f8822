import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

test('lets a waiting push go on when the lock is released, although its holder lives on', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const script = `const { lockPushes } = await import(process.argv[1]);
    const first = await lockPushes(() => {});
    const second = await lockPushes(() => setTimeout(() => first[Symbol.dispose](), 100));
    second[Symbol.dispose]();`;
  const module = new URL('../../dist/machine/push-lock.js', import.meta.url).href;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, module], { cwd, stdio: 'inherit' });
  onTestFinished(() => void child.kill());
  expect(await once(child, 'exit')).toEqual([0, null]);
});
