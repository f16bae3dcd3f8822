import type { IncomingMessage, ServerResponse } from 'node:http';
import type { SessionMiddleware } from './middleware.ts';

/** The middleware for what waits for a promise. When the client leaves meanwhile it never resolves: nothing is to run then. */
export const enterSession = (enter: SessionMiddleware, req: IncomingMessage, res: ServerResponse): Promise<void> =>
  new Promise((resolve, reject) => {
    enter(req, res, (error) => (error === undefined || error === null ? resolve() : reject(error)));
  });
