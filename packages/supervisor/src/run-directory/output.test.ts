import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  fstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { attempt } from '@limpet/core';
import { platform, sendSignal } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { StartOutput } from '../processes/start-output.ts';
import { lineCharactersMax, turnLinesMax } from './line-reader.ts';
import { OutputFile, OutputFollower } from './output.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

describe('output', () => {
  test('emits each new line when it is complete, also across reads and split characters', () => {
    const path = join(folder, 'n1.log');
    writeFileSync(path, 'from an earlier start\n');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    const bytes = Buffer.from('one\ntw\u00f6\r\nthr');
    appendFileSync(path, bytes.subarray(0, 7));
    file.readNew();
    expect(lines).toEqual(['one']);
    appendFileSync(path, bytes.subarray(7));
    file.readNew();
    expect(lines).toEqual(['one', 'tw\u00f6']);
    file.finish();
    file.close();
    expect(lines).toEqual(['one', 'tw\u00f6', 'thr']);
  });

  test('emits lines of 20 KB, 64 KiB and 1 MB whole, and the line after them', () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    const long = [20_000, 65_536, 1_000_000].map((size) => JSON.stringify({ msg: 'K\u00e4se'.repeat(size / 5) }));
    for (const line of long) appendFileSync(path, `${line}\nnext\n`);
    file.finish();
    file.close();
    expect(lines).toEqual(long.flatMap((line) => [line, 'next']));
  });

  test('cuts and marks a line above the limit, and keeps a JSON line valid', () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    const [text, json] = ['x'.repeat(3_000_000), JSON.stringify({ msg: 'x'.repeat(3_000_000) })];
    appendFileSync(path, `${text}\n${json}\nnext\n`);
    file.finish();
    file.close();
    expect(lines).toHaveLength(3);
    expect(lines[0]).toMatch(/^x+ … \(truncated: the line has 3000000 characters\)$/);
    expect(JSON.parse(lines[1] ?? '')).toEqual({
      cut: true,
      characters: json.length,
      text: json.slice(0, lineCharactersMax),
    });
    expect(lines[2]).toBe('next');
  });

  test('emits each line once and closes the old descriptor when a file is removed and added again', async () => {
    const path = join(folder, 'n1.log');
    const follower = new OutputFollower();
    const lines: string[] = [];
    const former = new OutputFile(path, (line) => lines.push(line));
    follower.add(former);
    appendFileSync(path, 'one\n');
    follower.remove(former);
    follower.remove(former);
    expect(() => fstatSync(former.lend())).toThrow('EBADF');
    follower.add(new OutputFile(path, (line) => lines.push(line)));
    appendFileSync(path, 'two\n');
    await vi.waitFor(() => expect(lines).toEqual(['one', 'two']));
    follower.close();
    expect(lines).toEqual(['one', 'two']);
  });

  test('copies the lines of a running writer to the new file after the old one is deleted', () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    const writer = file.lend();
    writeSync(writer, 'one\n');
    rmSync(path);
    file.renew();
    writeSync(writer, 'two\n');
    writeSync(file.lend(), 'three\n');
    file.finish();
    file.close();
    expect([...lines].sort()).toEqual(['one', 'three', 'two']);
    expect(readFileSync(path, 'utf8').split('\n').sort()).toEqual(['', 'one', 'three', 'two']);
  });

  test('limits the size of a deleted file that is still written, and closes it when its writer ends', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line), { bytesMax: 1_000 });
    const writer = file.lend();
    rmSync(path);
    file.renew();
    writeSync(writer, `${'x'.repeat(1_000)}\n`);
    file.readNew();
    expect(fstatSync(writer).size).toBe(0);
    // The long line has begun a rotation. It opens files in the background, which could take the number of a closed descriptor.
    await vi.waitFor(() => expect(statSync(path).size).toBe(0));
    writeSync(writer, 'last\n');
    file.finish();
    expect(() => fstatSync(writer)).toThrow('EBADF');
    file.close();
    expect(lines).toEqual(['x'.repeat(1_000), 'last']);
  });

  test('rotates a file above its limit without missing a line', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line), { bytesMax: 1_000 });
    for (let number = 0; number < 100; number++) appendFileSync(path, `line ${number} ${'.'.repeat(20)}\n`);
    file.readNew();
    await vi.waitFor(() => expect(statSync(path).size).toBe(0));
    expect(existsSync(`${path}.1`)).toBe(true);
    appendFileSync(path, 'after\n');
    file.readNew();
    file.close();
    expect(lines).toHaveLength(101);
    expect(lines.at(-1)).toBe('after');
  });

  test('keeps every line of a process and its child that write without a break during a rotation', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line), { writers: () => [writer.pid ?? Number.NaN] });
    const count = (name: string): string => `i=0; until [ -e end ]; do echo ${name} $i; i=$((i+1)); done`;
    const script = `(${count('child')}) & ${count('parent')}; wait`;
    const writer = spawn('sh', ['-c', script], {
      cwd: folder,
      detached: true,
      stdio: ['ignore', file.lend(), file.lend()],
    });
    onTestFinished(() => void sendSignal(-(writer.pid ?? Number.NaN), 'SIGKILL'));
    const beginsWith = (name: string): boolean => readFileSync(path, 'utf8').includes(`${name} 0\n`);
    await expect.poll(() => beginsWith('child') && beginsWith('parent') && statSync(path).size > 65_536).toBe(true);
    file.readNew(1);
    await expect.poll(() => beginsWith('parent')).toBe(false);
    await expect.poll(() => statSync(path).size).toBeGreaterThan(0);
    writeFileSync(join(folder, 'end'), '');
    await once(writer, 'exit');
    file.finish();
    const kept = (readFileSync(`${path}.1`, 'utf8') + readFileSync(path, 'utf8')).trimEnd().split('\n');
    file.close();
    for (const name of ['parent', 'child']) {
      const own = kept.filter((line) => line.startsWith(name));
      expect(own.findIndex((line, at) => line !== `${name} ${at}`)).toBe(-1);
    }
    expect(lines).toHaveLength(kept.length);
    expect(lines.findIndex((line, at) => line !== kept[at])).toBe(-1);
  });

  test('rotates a file on a small volume before it has read it all, and misses no line', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    appendFileSync(path, `${'x'.repeat(1_023)}\n`.repeat(1_024));
    file.readNew(8 * 1024 ** 2);
    await vi.waitFor(() => expect(statSync(path).size).toBe(0));
    file.close();
    expect(lines).toHaveLength(1_024);
  });

  test('emits nothing while its receiver is behind, not even at a rotation, and then every line in order', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const follower = new OutputFollower();
    onTestFinished(() => follower.close());
    let isBehind = true;
    follower.paceBy(() => isBehind);
    follower.add(new OutputFile(path, (line) => lines.push(line), { bytesMax: 1024 ** 2 }));
    const written = Array.from({ length: 2_000 }, (_, at) => String(at).padEnd(1_000));
    appendFileSync(path, `${written.join('\n')}\n`);
    await expect.poll(() => statSync(path).size).toBe(0);
    appendFileSync(path, 'after\n');
    expect(lines).toHaveLength(0);
    isBehind = false;
    await expect.poll(() => lines.at(-1)).toBe('after');
    expect(lines).toEqual([...written, 'after']);
  });

  test('leaves many lines of a dead writer to later reads, and says what a second rotation has dropped', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line), { bytesMax: 1024 ** 2 });
    for (const letter of ['a', 'b']) {
      appendFileSync(path, `${letter.repeat(1_023)}\n`.repeat(9 * 1_024));
      file.finish();
      file.readNew(undefined, 0);
      await expect.poll(() => statSync(path).size).toBe(0);
    }
    expect(lines).toEqual([expect.stringContaining('9 MiB of lines were dropped')]);
    while (file.readNew());
    file.close();
    expect(lines.filter((line) => line.startsWith('b'))).toHaveLength(9 * 1_024);
  });

  test('spreads many short lines over several reads, and drops none', () => {
    let count = 0;
    const file = new OutputFile(join(folder, 'n1.log'), () => count++);
    writeSync(file.lend(), 'y\n'.repeat(200_000));
    file.finish();
    file.readNew();
    expect(count).toBeLessThan(20_000);
    while (file.readNew());
    file.close();
    expect(count).toBe(200_000);
  });

  test('keeps the beginning and the end of what has outrun the copy of a rotation', async () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line), { bytesMax: 1024 ** 2 });
    const mibOf = (letter: string): string => `${letter.repeat(1_023)}\n`.repeat(1_024);
    appendFileSync(path, mibOf('a'));
    file.readNew();
    // The copy is made in another thread, and the rotation cannot go on before this turn ends.
    while (statSync(`${path}.1`, { throwIfNoEntry: false })?.size !== 1024 ** 2);
    appendFileSync(path, mibOf('b').repeat(5) + mibOf('c'));
    await expect.poll(() => statSync(path).size).toBe(0);
    while (file.readNew());
    file.close();
    const notice = 'limpet: 5 MiB of lines were dropped, because the app prints faster than its output is rotated';
    const kept = `${mibOf('a')}\n${notice}\n${mibOf('c')}`;
    expect([readFileSync(`${path}.1`, 'utf8') === kept, `${lines.join('\n')}\n` === kept]).toEqual([true, true]);
  });

  test.each<[string, (file: OutputFile, flood: () => void) => Promise<void> | void]>([
    [
      'a rotation has no copy',
      async (file, flood) => {
        flood();
        file.readNew(1, 0);
        while (statSync(`${file.path}.1`, { throwIfNoEntry: false })?.size !== statSync(file.path).size);
        rmSync(`${file.path}.1`);
        await expect.poll(() => statSync(file.path).size).toBe(0);
      },
    ],
    [
      'the file is closed',
      (file, flood) => {
        flood();
        file.finish();
        file.finish(true);
      },
    ],
    [
      'the file was moved',
      (file, flood) => {
        renameSync(file.path, `${file.path}.old`);
        file.renew();
        flood();
        while (file.readNew());
      },
    ],
  ])('emits only the newest lines of a flood in one turn if %s', async (_, act) => {
    const lines: string[] = [];
    const file = new OutputFile(join(folder, 'n1.log'), (line) => lines.push(line));
    const writer = file.lend();
    await act(file, () => writeSync(writer, `${'y\n'.repeat(1_000_000)}last\n`));
    file.close();
    expect(lines.length).toBe(turnLinesMax + 1);
    expect([lines[0], lines.at(-1)]).toEqual([expect.stringContaining('2 MiB of lines were dropped'), 'last']);
  });

  test('goes on in the file that logrotate has created, and leaves the moved file its older lines', () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    const writer = file.lend();
    writeSync(writer, 'old\n');
    renameSync(path, `${path}.1`);
    writeFileSync(path, '');
    file.renew();
    writeSync(writer, 'new\n');
    file.finish();
    file.close();
    expect(lines).toEqual(['old', 'new']);
    expect([`${path}.1`, path].map((one) => readFileSync(one, 'utf8'))).toEqual(['old\n', 'new\n']);
  });

  test.runIf(platform.hasProc)(
    'holds only the rotated files that have a writer, and frees their room when they are deleted',
    () => {
      const path = join(folder, 'n1.log');
      const lines: string[] = [];
      const file = new OutputFile(path, (line) => lines.push(line));
      onTestFinished(() => file.close());
      const writers: number[] = [];
      for (let day = 0; day < 6; day++) {
        if (day === 0 || day === 3) writers.push(file.lend());
        for (const writer of writers) writeSync(writer, `${day}\n`);
        renameSync(path, `${path}.1`);
        file.renew();
        file.readNew();
      }
      const open = readdirSync('/proc/self/fd').map((fd) => attempt(() => readlinkSync(`/proc/self/fd/${fd}`), ''));
      expect(open.filter((name) => name.startsWith(`${path}.1`))).toHaveLength(writers.length);
      expect(writers.map((fd) => readFileSync(`/proc/self/fd/${fd}`, 'utf8'))).toEqual(['2\n3\n4\n5\n', '5\n']);
      expect(lines.join('')).toBe('012334455');
    },
  );

  test('says once that output is lost on a full volume', () => {
    const path = join(folder, 'n1.log');
    const lines: string[] = [];
    const file = new OutputFile(path, (line) => lines.push(line));
    for (const line of ['one', 'two']) {
      appendFileSync(path, `${line}\n`);
      file.readNew(0);
    }
    file.close();
    expect(lines).toEqual(['one', expect.stringContaining('is full'), 'two']);
  });
});

describe('output of a start', () => {
  const failure = ['file:///app.js:7', '', `Error: no ledger (pid ${4_711})`, '    at app.js:7'];

  test('shows the output of repeated identical failures once', () => {
    const shown: string[] = [];
    const output = new StartOutput((node, line) => shown.push(`${node} ${line}`));
    for (const node of ['n1', 'n2', 'n1', 'n2']) {
      const held = output.begin(node);
      for (const line of failure) held.line(line.replace('4711', String(shown.length)));
      held.fail();
      expect(held.reason()).toMatch(/^Error: no ledger/);
    }
    expect(shown).toHaveLength(failure.length);
  });

  test('shows repeated failures once even if each comes long after its start', () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const shown: string[] = [];
    const output = new StartOutput((node, line) => shown.push(`${node} ${line}`));
    for (const node of ['n1', 'n2', 'n1']) {
      const held = output.begin(node);
      vi.advanceTimersByTime(60_000);
      for (const line of failure) held.line(line);
      held.fail();
    }
    expect(shown).toHaveLength(failure.length);
  });

  test('shows buffered output after a while if the start is slow', () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const shown: string[] = [];
    const held = new StartOutput((_, line) => shown.push(line)).begin('n1');
    held.line('connecting');
    vi.advanceTimersByTime(60_000);
    held.line('still connecting');
    expect(shown).toEqual(['connecting', 'still connecting']);
    held.release();
  });

  test("shows a failure once although Node's own frames in its stack differ", () => {
    const shown: string[] = [];
    const output = new StartOutput((_, line) => shown.push(line));
    const frame = '    at process.processTicksAndRejections (node:internal/process/task_queues:104:5)';
    for (const frames of [[], [frame]]) {
      const held = output.begin('n1');
      for (const line of ['Error: no ledger', ...frames, '']) held.line(line);
      held.fail();
    }
    expect(shown).toEqual(['Error: no ledger', '']);
  });

  test('shows a failure with different text too', () => {
    const shown: string[] = [];
    const output = new StartOutput((_, line) => shown.push(line));
    for (const word of ['ledger', 'network']) {
      const held = output.begin('n1');
      held.line(`TypeError [ERR_X]: no ${word}`);
      held.fail();
    }
    expect(shown).toEqual(['TypeError [ERR_X]: no ledger', 'TypeError [ERR_X]: no network']);
  });

  test('shows buffered output when the worker is ready, and later lines at once', () => {
    const shown: string[] = [];
    const held = new StartOutput((_, line) => shown.push(line)).begin('n1');
    held.line('listening');
    expect(shown).toEqual([]);
    held.release();
    held.line('served');
    expect(shown).toEqual(['listening', 'served']);
    expect(held.reason()).toBeNull();
  });
});
