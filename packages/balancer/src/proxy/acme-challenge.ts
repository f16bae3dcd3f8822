import { constants, type FileHandle, open } from 'node:fs/promises';
import type { OwnResponse } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';
import { type Logger, warnRateLimited } from '../log/log.ts';

/** A token has only the characters of base64url (RFC 8555 §8.3), so no request can name a file outside the folder. */
const challengePath = /^\/\.well-known\/acme-challenge\/[\w-]{1,128}(?=$|\?)/;

/** The response to a challenge is the token and a digest: 87 bytes at Let's Encrypt. */
const challengeBytesMax = 1024;

/** Serves the file with which an ACME client proves that the host name leads here. False: there is none for this request. */
export async function serveChallenge(
  { method, path }: Pick<RequestHead, 'method' | 'path'>,
  webroot: string,
  down: OwnResponse,
  log: Logger,
): Promise<boolean> {
  const name = method === 'GET' || method === 'HEAD' ? challengePath.exec(path)?.[0] : undefined;
  const body = name === undefined ? null : await readChallenge(webroot + name, log);
  if (body === null) return false;
  down.head(200, '', [
    'Content-Type',
    'text/plain',
    'Content-Length',
    String(body.length),
    'Cache-Control',
    'no-store',
  ]);
  if (method === 'GET') down.write(body);
  down.end();
  return true;
}

async function readChallenge(path: string, log: Logger): Promise<Buffer | null> {
  let file: FileHandle | undefined;
  try {
    // A link could lead to any file of this user, and opening a pipe would wait for its writer.
    file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    const stats = await file.stat();
    return stats.isFile() && stats.size <= challengeBytesMax ? await file.readFile() : null;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EACCES') {
      const text =
        "a challenge in --acme-webroot cannot be read, so the renewal fails: let Limpet's user read that folder";
      warnRateLimited(log, 'unreadable challenge', { path }, text);
    }
    return null;
  } finally {
    await file?.close();
  }
}
