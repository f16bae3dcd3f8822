import type { IncomingMessage, ServerResponse } from 'node:http';
import type { SessionMiddleware } from './middleware.ts';

/** The middleware as a promise. It never resolves if the client disconnects meanwhile, so that the handler does not run. */
export const enterSession = (enter: SessionMiddleware, req: IncomingMessage, res: ServerResponse): Promise<void> =>
  new Promise((resolve, reject) => {
    enter(req, res, (error) => (error === undefined || error === null ? resolve() : reject(error)));
  });
