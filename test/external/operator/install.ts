import { fileURLToPath } from 'node:url';
import { installLocked } from '../../support/locked-packages.ts';

/** Vitest calls this once, before the test files of this folder. They run side by side, and two installs would delete each other's files. */
export const setup = (): Promise<void> => installLocked(fileURLToPath(new URL('.', import.meta.url)));
