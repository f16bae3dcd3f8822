import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const script = `
  import { GCProfiler } from 'node:v8';
  import { countGarbage } from ${JSON.stringify(new URL('garbage.ts', import.meta.url))};
  const profiler = new GCProfiler();
  profiler.start();
  for (let count = 0; count < 10; count += 1) countGarbage({ length: 16 * 1024 * 1024 });
  console.log(JSON.stringify(profiler.stop().statistics.map(({ gcType }) => gcType)));`;

test('makes this Node collect the young generation, and not the whole heap', () => {
  // While V8 marks the whole heap in the background, it may finish that collection in place of the one that is asked for.
  const words = ['--no-incremental-marking', '--input-type=module', '--eval', script];
  const collections: string[] = JSON.parse(execFileSync(process.execPath, words, { encoding: 'utf8' }));
  expect(collections.filter((type) => type === 'Scavenge').length).toBeGreaterThanOrEqual(10);
});
