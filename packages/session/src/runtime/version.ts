import { fileURLToPath } from 'node:url';
import { release } from '@limpet/core';

/** The version of this copy of limpet. */
export const { version } = release;

/** What a runtime and a middleware must agree on to understand each other (context.ts). */
export const contract = 1;

/** Where this copy was loaded from, named when two meet. */
export const loadedFrom: string = fileURLToPath(import.meta.url);
