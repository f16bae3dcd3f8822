import type { SessionId } from '@limpet/core';

/* A repository has only a digest of the id of a session that Limpet 0.1.0 has written. A stand-in names it by its key there instead. */

const start = 'limpet-key_';

export const standInFor = (name: string): SessionId => (start + Buffer.from(name).toString('base64url')) as SessionId;

export const isStandInId = (id: string): boolean => id.startsWith(start);

export const nameOfStandIn = (id: string): string => Buffer.from(id.slice(start.length), 'base64url').toString();
