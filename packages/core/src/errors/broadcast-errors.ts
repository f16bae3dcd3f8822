import type { ErrorEntry } from './error-entry.ts';

/** Errors thrown by `publish` of `limpet/broadcast`. */
export const broadcastTable = {
  LIMPET_MESSAGE_NOT_COPYABLE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'a message for the channel {channel} was not published: {path} holds {what}, which cannot be copied to another node; publish plain data',
  },
  LIMPET_MESSAGE_TOO_LARGE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'a message for the channel {channel} was not published: it has {bytes} bytes and may have {bytesMax}; store such data where every node can read it, and publish its key',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };
