import { readFileSync } from 'node:fs';
import { expect } from 'vitest';

// Property tests get the same cases in every run, so that none fails by chance. Only the files that use fast-check pay for loading it.
if (readFileSync(String(expect.getState().testPath), 'utf8').includes("from 'fast-check'")) {
  const { configureGlobal } = await import('fast-check');
  configureGlobal({ seed: Number(process.env['LIMPET_FUZZ_SEED'] ?? 1_000) });
}
