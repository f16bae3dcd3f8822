import { fileURLToPath } from 'node:url';
import { release } from '@limpet/core';

/** The version of this copy of limpet. */
export const { version } = release;

/** The version of the interface between runtime and middleware (context.ts). */
export const contract = 1;

/** The file that this copy was loaded from, for LIMPET_TWO_COPIES. */
export const loadedFrom: string = fileURLToPath(import.meta.url);
