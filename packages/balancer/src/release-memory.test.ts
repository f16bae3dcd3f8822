import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

function trimWith(...flags: readonly string[]): string {
  const script = `
    import { trimMalloc } from ${JSON.stringify(new URL('release-memory.ts', import.meta.url))};
    process.stdout.write(String(trimMalloc()));`;
  const words = [...flags, '--disable-warning=ExperimentalWarning', '--input-type=module', '--eval', script];
  return execFileSync(process.execPath, words, { encoding: 'utf8' });
}

test('this Node can ask glibc to return its free memory, and goes on with any other C library', () => {
  const { header } = process.report.getReport() as { readonly header: object };
  expect(trimWith()).toBe(String('glibcVersionRuntime' in header));
});

test('a balancer goes on if its owner has turned node:ffi off', () => {
  expect(trimWith('--no-experimental-ffi')).toBe('false');
});
