import { serialize as serializeNative } from 'node:v8';
import { labelPortable } from '@limpet/core';

/** `v8.serialize` in the format that every supported Node reads. Use it for everything that leaves the process. */
export const serialize = (value: unknown): Buffer => labelPortable(serializeNative(value));
