import type { OptionName } from './options.ts';

/** Names that the records of services may have from 1.0.0 or earlier, with today's. */
export const storedNames: Readonly<Record<string, OptionName>> = {
  firstByte: 'connectIdleTimeout',
  headTime: 'headerTimeout',
  writeStall: 'sendTimeout',
  answerTime: 'responseTimeout',
  answerHeadBytes: 'maxResponseHeaderBytes',
  storeTrouble: 'storeFailureMode',
  keyLife: 'idempotencyTtl',
  hangKill: 'hangTimeout',
};
