import { afterAll } from 'vitest';
import { writeCoverage } from './recorder.ts';

// Vitest ends its processes with a signal.
afterAll(writeCoverage);
