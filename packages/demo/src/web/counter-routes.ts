import { randomUUID } from 'node:crypto';
import { Router } from 'express';
import { nodeName } from './session-location.ts';
import { sessionOf } from './state.ts';

interface CounterResponse {
  /** Random value set at the first increment, null before it. A different marker means a different session. */
  readonly marker: string | null;
  readonly counter: number;
  readonly node: string | null;
}

/** A session counter that `npm run load` increments and verifies. Reading it creates no session. */
export function counterRoutes(): Router {
  const routes = Router();
  routes.get('/counter', (req, res) => {
    const { marker = null, counter = 0 } = sessionOf(req);
    res.json({ marker, counter, node: nodeName } satisfies CounterResponse);
  });
  routes.post('/counter', (req, res) => {
    const session = sessionOf(req);
    const marker = session.marker ?? randomUUID();
    if (session.marker === undefined) session.marker = marker;
    const counter = (session.counter ?? 0) + 1;
    session.counter = counter;
    res.json({ marker, counter, node: nodeName } satisfies CounterResponse);
  });
  return routes;
}
